/** What a page asks the demo's own process for, because no cluster can do it: who the gateways are, who runs, kill, start again. */

/** What a visitor is told. */
export interface Welcome {
  name: string;
  colour: string;
  /** The path of the dashboard. */
  dashboard: string;
  /** URLs, the preferred first. */
  gateways: string[];
  /** The demo's members, running or not. */
  members: { id: string; name: string; gateway: boolean }[];
}

const RETRY_MS = 500;
const WATCH_MS = 1000;

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

const post = (path: string) =>
  fetch(path, { method: 'POST', headers: { authorization: `Bearer ${location.hash.slice(1)}` } });

/** Introduces this tab to the demo, as soon as that has started. @throws when the page's URL is not whole. */
export async function visit(): Promise<Welcome> {
  for (;;) {
    const response = await post('/visitors').catch(() => undefined);
    if (response?.ok) return response.json();
    if (response?.status === 403)
      throw new Error('Open the full URL that the demo printed, including the part after #.');
    await sleep(RETRY_MS);
  }
}

/**
 * Follows which of the demo's processes run. The cluster cannot tell this to a tab that has no gateway.
 * @param show - gets their names whenever these change, or `undefined` when the demo has ended.
 */
export async function watchRunning(show: (names: string[] | undefined) => void): Promise<never> {
  let before: string | undefined;
  for (;;) {
    const names = await post('/running')
      .then((response): Promise<string[]> => response.json())
      .catch(() => undefined);
    if (String(names) !== before) show(names);
    before = String(names);
    await sleep(WATCH_MS);
  }
}

/** Kills a member of the demo or starts it again. @returns what went wrong, in words. */
export async function command(name: string, verb: 'kill' | 'start'): Promise<string | undefined> {
  const response = await post(`/members/${name}/${verb}`).catch(() => undefined);
  if (!response) return 'The demo has ended.';
  if (response.status === 409) return verb === 'kill' ? `${name} is not running.` : `${name} is already running.`;
  return response.ok ? undefined : `The demo rejected the request (HTTP ${response.status}).`;
}
