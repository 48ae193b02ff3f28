// Reads the parts of an OpenAPI 3.1 document that the reference page shows.

export interface Schema {
  $ref?: string;
  type?: string | string[];
  description?: string;
  properties?: Record<string, Schema>;
  required?: string[];
  items?: Schema;
  additionalProperties?: Schema | boolean;
  allOf?: Schema[];
  oneOf?: Schema[];
  anyOf?: Schema[];
  enum?: unknown[];
  default?: unknown;
  deprecated?: boolean;
}

interface Message {
  description?: string;
  content?: Record<string, { schema?: Schema }>;
  headers?: Record<string, unknown>;
}

interface Definition {
  operationId: string;
  summary?: string;
  description?: string;
  tags?: string[];
  security?: unknown[];
  parameters?: { name: string; in: string; required?: boolean; description?: string; schema?: Schema }[];
  requestBody?: Message;
  responses: Record<string, Message>;
}

export interface OpenApi {
  info: { version: string; description?: string };
  tags?: { name: string; description?: string }[];
  paths: Record<string, Record<string, Definition>>;
  components: { schemas: Record<string, Schema> };
}

export interface Operation extends Definition {
  method: string;
  path: string;
  /** The lowercase text that a search matches. */
  text: string;
}

/** A field, a parameter, or one alternative of a type. */
export interface Member {
  name: string;
  schema: Schema;
  note?: string;
  description?: string;
}

function referenceName({ $ref }: Schema) {
  return $ref?.split('/').pop();
}

function resolve(api: OpenApi, schema: Schema): Schema {
  return api.components.schemas[referenceName(schema) ?? ''] ?? schema;
}

function valuesOf({ additionalProperties }: Schema) {
  return typeof additionalProperties === 'object' ? additionalProperties : undefined;
}

/** Returns a short name of a type, such as `TokenView[]`. Enumerations list their values. */
export function typeName(api: OpenApi, schema: Schema): string {
  const target = resolve(api, schema);
  if (target.enum) return target.enum.map((value) => JSON.stringify(value)).join(' | ');
  const alternatives = target.oneOf ?? target.anyOf;
  const name = referenceName(schema);
  if (name && membersOf(api, target).length) return name;
  if (alternatives) return [...new Set(alternatives.map((one) => typeName(api, one)))].join(' | ');
  if (target.allOf) return 'object';
  const values = valuesOf(target);
  return [target.type ?? 'any']
    .flat()
    .map((type) => {
      if (type === 'object' && values) return `map of ${typeName(api, values)}`;
      if (type !== 'array') return type;
      const item = typeName(api, target.items ?? {});
      return item.includes(' ') ? `(${item})[]` : `${item}[]`;
    })
    .join(' | ');
}

/** Returns the fields of an object, of an array's items or of a map's values, or else a type's alternatives. */
export function membersOf(api: OpenApi, schema: Schema): Member[] {
  const target = resolve(api, schema);
  const { properties, required = [], allOf } = target;
  if (allOf) return allOf.flatMap((part) => membersOf(api, part));
  if (properties)
    return Object.entries(properties).map(([name, field]) => ({
      name,
      schema: field,
      note: [
        required.includes(name) && 'required',
        field.deprecated && 'deprecated',
        field.default !== undefined && `default ${JSON.stringify(field.default)}`,
      ]
        .filter(Boolean)
        .join(', '),
      description: descriptionOf(api, field),
    }));
  const inner = target.items ?? valuesOf(target);
  if (inner) return membersOf(api, inner);
  const alternatives = (target.oneOf ?? target.anyOf ?? []).filter(({ type }) => type !== 'null');
  if (alternatives.length === 1) return membersOf(api, alternatives[0]);
  // Alternatives without fields are fully described by the type's name.
  if (alternatives.every((one) => !resolve(api, one).properties && !resolve(api, one).allOf)) return [];
  return alternatives.map((one) => {
    const [first, ...others] = membersOf(api, one);
    const description = descriptionOf(api, one);
    return first && !others.length
      ? { ...first, note: 'alternative', description: description ?? first.description }
      : { name: '', schema: one, note: 'alternative', description };
  });
}

/** An optional reference keeps its description next to the reference, inside `oneOf`. */
function descriptionOf(api: OpenApi, schema: Schema) {
  const present = schema.oneOf?.filter(({ type }) => type !== 'null');
  const inner = present?.length === 1 ? present[0] : schema;
  return schema.description ?? inner.description ?? resolve(api, inner).description;
}

/** Returns all operations, ordered by path. */
export function operationsOf(api: OpenApi): Operation[] {
  return Object.entries(api.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, definition]) => {
      const { operationId, summary, description, tags, parameters = [], requestBody, responses } = definition;
      // Every operation has the same error response, whose fields would match all of them.
      const successes = Object.entries(responses).flatMap(([status, one]) =>
        status === 'default' ? [] : one,
      );
      const fields = [requestBody, ...successes]
        .flatMap((message) => Object.values(message?.content ?? {}))
        .flatMap(({ schema }) => membersOf(api, schema ?? {}));
      const names = [...parameters, ...fields].map(({ name }) => name);
      const text = [method, path, operationId, summary, description, tags, names].join(' ').toLowerCase();
      return { ...definition, method: method.toUpperCase(), path, text };
    }),
  );
}

/** Returns the operations that contain every word of the query, grouped by their first tag. */
export function search(api: OpenApi, operations: Operation[], query: string) {
  const words = query.toLowerCase().split(/\s+/);
  const found = operations.filter(({ text }) => words.every((word) => text.includes(word)));
  const tagOf = ({ tags }: Operation) => tags?.[0] ?? 'other';
  const names = new Set([...(api.tags ?? []).map(({ name }) => name), ...found.map(tagOf)]);
  return [...names]
    .map((name) => ({
      name,
      description: api.tags?.find((tag) => tag.name === name)?.description,
      operations: found.filter((operation) => tagOf(operation) === name),
    }))
    .filter((group) => group.operations.length);
}
