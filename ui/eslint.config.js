import svelte from 'eslint-plugin-svelte';
import typescript from 'typescript-eslint';

export default [
  { ignores: ['.svelte-kit', 'dist', 'test-results', 'src/lib/api/schema.d.ts'] },
  ...typescript.configs.recommended,
  ...svelte.configs.recommended,
  {
    files: ['**/*.svelte', '**/*.svelte.ts'],
    languageOptions: { parserOptions: { parser: typescript.parser } },
  },
  {
    rules: {
      'max-lines': ['error', 500],
      'no-restricted-properties': [
        'error',
        ...['innerHTML', 'outerHTML', 'insertAdjacentHTML'].map((property) => ({
          property,
          message: 'Render text as text, never as HTML.',
        })),
      ],
      'svelte/no-at-html-tags': 'error',
      // Links are API paths under a fixed prefix; src/lib/address.ts builds them.
      'svelte/no-navigation-without-resolve': 'off',
    },
  },
];
