// The tile server is a setting of the node, which sends it with the page, like the policy that allows it.

export interface TileSource {
  /** A URL with `{z}`, `{x}` and `{y}`. */
  template: string;
  credit: string;
}

export async function tileSource(): Promise<TileSource | undefined> {
  const response = await fetch('/_/', { method: 'HEAD', cache: 'no-store' }).catch(() => undefined);
  const header = (name: string) => decodeURIComponent(response?.headers.get(name) ?? '');
  const template = header('x-peat-tile-url');
  return template ? { template, credit: header('x-peat-tile-credit') } : undefined;
}

export function tileUrl({ template }: TileSource, values: Record<string, number>): string {
  return template.replace(/\{([zxy])\}/g, (_, name) => String(values[name]));
}
