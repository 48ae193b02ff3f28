<!-- @component A read-only query form. The query runs again after each write. -->
<script lang="ts" generics="Answer">
  import { type Snippet, untrack } from 'svelte';
  import { connection } from '#lib/api/connection.svelte.ts';
  import { Problem } from '#lib/api/problem.ts';
  import Failure from '#lib/components/Failure.svelte';
  import Fields from '#lib/forms/Fields.svelte';
  import { Entered, type FieldSpec, type Values } from '#lib/forms/fields.ts';
  import { inFormWords } from '#lib/forms/wording.ts';

  let {
    fields,
    values = $bindable(),
    ask,
    children,
  }: {
    fields: FieldSpec[];
    values: Values;
    ask: (form: Entered) => Promise<Answer>;
    children: Snippet<[Answer]>;
  } = $props();
  let answer = $state.raw<Answer>();
  let problem = $state.raw<Problem>();

  async function submit() {
    const asked = JSON.stringify(values);
    problem = undefined;
    try {
      const missing = fields.find(({ name, required }) => required && !values[name]?.trim());
      if (missing) throw Problem.ofField(missing.name, `${missing.label} is required.`);
      const result = await ask(new Entered(values));
      if (asked === JSON.stringify(values)) answer = result;
    } catch (error) {
      answer = undefined;
      problem = inFormWords(Problem.from(error), fields);
    }
  }

  $effect(() => {
    if (connection.writes) untrack(() => answer && submit());
  });
</script>

<form
  class="panel stack"
  oninput={() => (answer = undefined)}
  onsubmit={(event) => {
    event.preventDefault();
    void submit();
  }}
>
  <Fields {fields} bind:values {problem} />
  <p><button class="primary">Check</button></p>
</form>
{#if problem}<Failure {problem} />{:else if answer}{@render children(answer)}{/if}

<style>
  form {
    max-width: 720px;
    padding-block: 16px;
  }
</style>
