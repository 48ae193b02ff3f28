// Request types derived from the OpenAPI document. A route is identified by its path template.

import type { components, paths } from './schema';

export type Schemas = components['schemas'];
export type Method = 'get' | 'post' | 'put' | 'patch' | 'delete';
export type Route<M extends Method> = {
  [R in keyof paths]: paths[R][M] extends object ? R : never;
}[keyof paths];

type Json<T> = T extends { content: { 'application/json': infer Content } } ? Content : never;
type Placeholders<R> = R extends `${string}{${infer Name}}${infer Rest}` ? Name | Placeholders<Rest> : never;
type Success<Operation> = Operation extends { responses: infer All }
  ? Json<All[keyof All & (200 | 201 | 202)]>
  : never;

export type PathOf<R> = Record<Placeholders<R>, string | number>;
export type AnswerOf<R extends keyof paths, M extends Method = 'get'> = Success<paths[R][M]>;
export type RowOf<R extends keyof paths> = AnswerOf<R> extends (infer Row)[] ? Row : never;
export type BodyOf<R extends keyof paths, M extends Method = 'post'> = paths[R][M] extends {
  requestBody?: infer Body;
}
  ? Json<Body>
  : never;
export type QueryOf<R extends keyof paths, M extends Method = 'get'> = paths[R][M] extends {
  parameters: { query?: infer Names };
}
  ? Names
  : never;

export type InOrganization = { org_id: string };
export type InFormation = InOrganization & { app_id: string };

/** Fills a route's placeholders and appends the query parameters that have a value. */
export function urlOf(route: string, path: object = {}, query: unknown = {}): string {
  const filled = route.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(Reflect.get(path, name)));
  const given = Object.entries(query ?? {}).filter(([, value]) => (value ?? '') !== '');
  const search = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  return given.length ? `${filled}?${search}` : filled;
}
