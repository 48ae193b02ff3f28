<script lang="ts">
  const circle = (x: number, y: number, radius: number) =>
    `M${x - radius} ${y}a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0`;
  const PATHS = {
    mesh: `${circle(12, 5, 3)}${circle(4.5, 18, 3)}${circle(19.5, 18, 3)}M10.5 8 6 15M13.5 8 18 15M8 18h8`,
    overview: 'M2 13h5l3-8 4 14 3-6h5',
    devices: 'M7 8h10v13H7zM9 8V3M10 12h4M12 17v.1',
    map: 'M3 6l6-2 6 2 6-2v14l-6 2-6-2-6 2zM9 4v14M15 6v14',
    documents: 'M6 3h8l5 5v13H6zM14 3v5h5M9 13h7M9 17h7',
    sinks: 'M3 12h12M11 8l4 4-4 4M15 4h5v16h-5',
    more: `${circle(5, 12, 1)}${circle(12, 12, 1)}${circle(19, 12, 1)}`,
    inbox: 'M3 13 6 5h12l3 8v6H3zM3 13h5l2 3h4l2-3h5',
    organizations: 'M5 20V4h9v16M14 10h5v10M3 20h18M9 8h1M9 12h1M9 16h1',
    cluster: 'M4 4h16v6H4zM4 14h16v6H4zM7 7h1M7 17h1',
    access: `${circle(8, 16, 4)}M11 13l9-9M17 7l3 3`,
    audit: 'M5 3h14v18H5zM9 8h6M9 14l2 2 4-4',
    help: `${circle(12, 12, 9)}M9.5 9.5c0-3 5-3 5 0 0 2-2.5 2-2.5 4M12 17v.1`,
    person: `${circle(12, 8, 4)}M4 21c1-8 15-8 16 0`,
    search: `${circle(10, 10, 6)}M15 15l5 5`,
    calendar: 'M4 6h16v14H4zM4 11h16M8 3v5M16 3v5',
    copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
    check: 'm5 13 4 4L19 7',
    close: 'M6 6l12 12M18 6 6 18',
    right: 'm9 6 6 6-6 6',
    down: 'm6 9 6 6 6-6',
    pause: 'M9 5v14M15 5v14',
    play: 'M7 5v14l12-7z',
  };
  let { name, size = 16 }: { name: keyof typeof PATHS; size?: number } = $props();
</script>

<svg width={size} height={size} viewBox="0 0 24 24" aria-hidden="true"><path d={PATHS[name]} /></svg>

<style>
  svg {
    flex: none;
    fill: none;
    stroke: currentColor;
    stroke-width: 1.8;
    stroke-linecap: round;
    stroke-linejoin: round;
  }
</style>
