export function saveFile(name: string, text: string) {
  const href = URL.createObjectURL(new Blob([text], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** Maximum length of a banner in a file's name. A longer one is left out, because part of a marking would mislead. */
const PREFIX_LENGTH_MAX = 64;

/** Puts the classification banner's words in front of a file's name, as the gateway does for its own exports. */
export function markedName(name: string, banner = ''): string {
  const prefix = banner.match(/[\p{L}\p{N}]+/gu)?.join('-') ?? '';
  return /^[\w-]+$/.test(prefix) && prefix.length <= PREFIX_LENGTH_MAX ? `${prefix}_${name}` : name;
}
