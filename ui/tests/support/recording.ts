import { readFileSync, writeFileSync } from 'node:fs';
import type { RequestListener } from 'node:http';
import type { Site } from './site';

const FILE = 'tests/pictures/answers.json';

/** A real cluster's responses at one point in time, so that pages render the same on every run. */
export interface Recording {
  /** The browser that rendered the screenshots. Others render text and controls slightly differently. */
  browser: string;
  now: number;
  pages: Record<string, string>;
  answers: Record<string, unknown>;
}

export function loadRecording(): Recording {
  return JSON.parse(readFileSync(FILE, 'utf8'));
}

/** Writes one response per line, which keeps the file short and its diffs readable. */
export function saveRecording({ answers, ...rest }: Recording) {
  const lines = Object.entries(answers).map((entry) => entry.map((part) => JSON.stringify(part)).join(':'));
  writeFileSync(FILE, `${JSON.stringify(rest).slice(0, -1)},"answers":{\n${lines.sort().join(',\n')}\n}}\n`);
}

/** Serves the built UI and the recorded responses. If `site` is given, records missing responses from it. */
export function replay({ answers, now }: Recording, site?: Site): RequestListener {
  return async ({ url = '' }, response) => {
    if (url.startsWith('/_/'))
      return response
        .writeHead(200, { 'content-type': 'text/html', 'content-encoding': 'gzip' })
        .end(readFileSync('dist/site/index.html.gz'));
    if (!(url in answers)) {
      if (!site) {
        console.log(`${url} is not recorded: run this test with UI_TEST_RECORD=1`);
        return response.writeHead(404).end();
      }
      const answer = await site.api('GET', url);
      answers[url] ??=
        url === '/session'
          ? { ...answer, now }
          : JSON.parse(JSON.stringify(answer).replaceAll(site.directory, '.'));
    }
    response.end(JSON.stringify(answers[url]));
  };
}
