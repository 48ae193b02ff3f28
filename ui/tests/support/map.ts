import { writeFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { BINARY, type Cluster, end, freePort } from './cluster';

/** Creates a formation with a device that writes what the test gives it. */
export async function deviceIn(cluster: Cluster, org_id: string) {
  const [path, address] = [`/orgs/${org_id}/formations/fleet`, `127.0.0.1:${await freePort()}`];
  await cluster.api('POST', `/orgs/${org_id}/formations`, {
    app_id: 'fleet',
    static_peers: [`unit@${address}`],
  });
  const file = `${cluster.directory}/${org_id}.credentials`;
  writeFileSync(file, (await cluster.api('GET', `${path}/credentials`)).credentials, { mode: 0o600 });
  const options = ['--name', 'unit', '--bind', address, '--credentials', file, '--stdin'];
  const node = cluster.run('unit', [BINARY, 'mesh-node', ...options]);
  const write = (key: string, json: object) => node.stdin!.write(`${JSON.stringify({ key, json })}\n`);
  return { path, write, stop: () => end(node) };
}

/** Returns the latitude, longitude and zoom in the page's URL. */
export function viewOf(page: Page): number[] {
  return new URL(page.url()).searchParams.get('view')?.split(',').map(Number) ?? [];
}

/** Returns whether the outlines have `land` or `sea` at a distance east of the map's center. */
export function groundAt(page: Page, eastPx: number): Promise<string> {
  return page.getByRole('application').evaluate((map, eastPx) => {
    const { left, top, width, height } = map.getBoundingClientRect();
    const point = new DOMPoint(left + width / 2 + eastPx, top + height / 2);
    const land = map.querySelector<SVGPathElement>('.land');
    return land?.isPointInFill(point.matrixTransform(land.getScreenCTM()!.inverse())) ? 'land' : 'sea';
  }, eastPx);
}

/** Returns the color on the screen at a distance east of the map's center. */
export async function colorAt(page: Page, eastPx: number): Promise<string> {
  const { x, y, width, height } = (await page.getByRole('application').boundingBox())!;
  const png = await page.screenshot({
    clip: { x: x + width / 2 + eastPx, y: y + height / 2, width: 1, height: 1 },
  });
  // The screenshot is decoded instead of the tile, because a page can't read the pixels of another origin.
  const pixel = await page.evaluate(
    async (bytes) => {
      const context = new OffscreenCanvas(1, 1).getContext('2d')!;
      context.drawImage(await createImageBitmap(new Blob([new Uint8Array(bytes)])), 0, 0);
      return [...context.getImageData(0, 0, 1, 1).data];
    },
    [...png],
  );
  return `#${Buffer.from(pixel).toString('hex', 0, 3)}`;
}
