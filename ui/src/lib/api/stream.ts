import { createParser } from 'eventsource-parser';
import { delay, retryDelayMs } from '#lib/api/client.ts';
import { Problem } from '#lib/api/problem.ts';
import { endsSession, request } from '#lib/api/request.ts';

/** Idle timeout after which the stream reconnects. The gateway sends a comment every few seconds. */
const SILENCE_MS_MAX = 20_000;

export interface StreamMessage {
  event?: string;
  id?: string;
  data: string;
}

/** Follows server-sent events until `stop`, resuming with `Last-Event-ID` on whichever node responds. */
export async function followStream(
  url: string,
  stop: AbortSignal,
  onMessage: (message: StreamMessage) => void,
  onProblem?: (problem: Problem) => void,
) {
  const headers = new Headers({ accept: 'text/event-stream' });
  for (let tries = 1; !stop.aborted; tries++) {
    const silence = new AbortController();
    const watchSilence = () => setTimeout(() => silence.abort(), SILENCE_MS_MAX);
    let timer = watchSilence();
    const parser = createParser({
      onEvent(message) {
        tries = 1;
        if (message.id) headers.set('last-event-id', message.id);
        onMessage(message);
      },
    });
    try {
      const response = await request(url, {
        headers,
        signal: AbortSignal.any([stop, silence.signal]),
      });
      if (!response.ok || !response.body) throw await Problem.ofResponse(response);
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
        clearTimeout(timer);
        timer = watchSilence();
        parser.feed(chunk.value);
      }
    } catch (error) {
      const problem = Problem.from(error);
      if (!problem.transient && !endsSession(url, problem.status)) onProblem?.(problem);
    }
    clearTimeout(timer);
    await delay(retryDelayMs(tries));
  }
}

/** Runs `work` while the tab is visible, so hidden tabs don't use up the six connections allowed per host. */
export function whileVisible(stop: AbortSignal, work: (stop: AbortSignal) => void) {
  let hidden: AbortController | undefined;
  const update = () => {
    hidden?.abort();
    hidden = new AbortController();
    if (!document.hidden) work(AbortSignal.any([stop, hidden.signal]));
  };
  document.addEventListener('visibilitychange', update, { signal: stop });
  update();
}
