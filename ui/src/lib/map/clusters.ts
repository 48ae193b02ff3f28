// Groups markers that would overlap, and chooses the labels that fit.

import type { Point } from '#lib/map/view.ts';

/** Minimum distance between the centers of two clusters. */
export const CLUSTER_RADIUS_PX = 44;
/** More than the number of grid rows at the closest zoom. */
const ROWS = 2 ** 24;

/** It is drawn at its first member. */
export interface Cluster<Member> extends Point {
  members: Member[];
}

/** Puts each point into exactly one cluster, in linear time. Panning doesn't change the result. */
export function clustersOf<Member extends Point>(points: Member[], zoom: number): Cluster<Member>[] {
  const radius = CLUSTER_RADIUS_PX / 2 ** zoom;
  const cells = new Map<number, Cluster<Member>[]>();
  const clusters: Cluster<Member>[] = [];
  for (const point of points) {
    const cell = Math.floor(point.x / radius) * ROWS + Math.floor(point.y / radius);
    let [nearest, least]: [Cluster<Member> | undefined, number] = [undefined, radius ** 2];
    for (let column = -1; column <= 1; column++)
      for (let row = -1; row <= 1; row++)
        for (const cluster of cells.get(cell + column * ROWS + row) ?? []) {
          const square = (cluster.x - point.x) ** 2 + (cluster.y - point.y) ** 2;
          if (square < least) [nearest, least] = [cluster, square];
        }
    if (nearest) {
      nearest.members.push(point);
      continue;
    }
    const cluster = { x: point.x, y: point.y, members: [point] };
    clusters.push(cluster);
    cells.set(cell, [...(cells.get(cell) ?? []), cluster]);
  }
  return clusters;
}

export interface Box {
  left: number;
  right: number;
  top: number;
  bottom: number;
}

/** Returns for each label whether it is free of all obstacles, and of the earlier labels that are. */
export function placeLabels(labels: Box[], obstacles: Box[]): boolean[] {
  const taken = [...obstacles];
  return labels.map((label) => {
    const isFree = taken.every(
      ({ left, right, top, bottom }) =>
        label.right <= left || label.left >= right || label.bottom <= top || label.top >= bottom,
    );
    if (isFree) taken.push(label);
    return isFree;
  });
}
