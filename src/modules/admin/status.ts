/** Combines the reports of all members into the status of the cluster. */
import type { QuorumReport, Report, StoreReport } from './calls.js';
import type { CallStatus, ClusterReport, QuorumStatus, StoreStatus, Unanswered } from './types.js';

export function summarize(reports: readonly Report[], unanswered: readonly Unanswered[]): ClusterReport {
  const stores = reports.flatMap((report) => report.stores);
  return {
    members: reports.map(({ id, address, version, health, counters, backend, gauges }) => ({
      id,
      address,
      version,
      health,
      counters,
      backend,
      gauges,
    })),
    unanswered,
    quorums: quorumsOf(reports).map(summarizeQuorum),
    stores: groupBy(stores, ({ name }) => name).map(summarizeStore),
    gateways: reports.flatMap(({ id, address, gateway }) => (gateway ? { id, address, ...gateway } : [])),
    ...(reports.some(({ calls }) => calls) && { calls: summarizeCalls(reports) }),
  };
}

/** An array with at least one item. */
export type Group<T> = [T, ...T[]];

/** Groups items by a key. Larger groups come first. */
export function groupBy<T>(items: Iterable<T>, keyOf: (item: T) => string): Group<T>[] {
  const groups = new Map<string, Group<T>>();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.get(key)?.push(item)) groups.set(key, [item]);
  }
  return [...groups.values()].sort((a, b) => b.length - a.length);
}

/** The name of a quorum in a sentence. */
export function quorumLabel(kind: string, name: string): string {
  return `${kind === 'locks' ? 'set of locks' : kind} "${name}"`;
}

/** For each quorum, the views of the members that have it open. */
export function quorumsOf(reports: readonly Report[]): Group<QuorumReport & { readonly member: Report }>[] {
  const all = reports.flatMap((member) => member.quorums.map((quorum) => ({ ...quorum, member })));
  return groupBy(all, ({ kind, name }) => `${kind} ${name}`);
}

function summarizeQuorum(views: Group<QuorumReport>): QuorumStatus {
  const rank = ({ leads, token }: QuorumReport) => (token ?? 0) + (leads ? 0.5 : 0);
  const best = views.reduce((a, b) => (rank(b) > rank(a) ? b : a));
  const { kind, name, automatic, leader, token, voters, held, heldCount, backend } = best;
  const problems = [...new Set(views.flatMap((view) => view.problems))].slice(0, 10);
  return { kind, name, automatic, leader, token, voters, problems, held, heldCount, ...(backend && { backend }) };
}

function summarizeStore(replicas: Group<StoreReport>): StoreStatus {
  const { name, entries, bytes } = replicas.reduce((a, b) => (b.bytes > a.bytes ? b : a));
  return { name, entries, bytes, replicas: replicas.length };
}

/** Adds up the members' calls. Failing requests come first, then those with the most failures. */
function summarizeCalls(reports: readonly Report[]): CallStatus[] {
  const all = reports.flatMap(({ id, calls = [] }) => calls.map((row) => ({ ...row, id })));
  const totals = groupBy(all, ({ request }) => request).map((rows) => {
    const failures = groupBy(
      rows.flatMap((row) => Object.entries(row.failures)),
      ([code]) => code,
    ).map((counts) => [counts[0][0], sum(counts.map(([, count]) => count))] as const);
    return {
      request: rows[0].request,
      calls: sum(rows.map(({ calls }) => calls)),
      failures: Object.fromEntries(failures),
      failingAt: rows.flatMap(({ id, isFailing }) => (isFailing ? id : [])),
    };
  });
  const isFailing = ({ failingAt }: CallStatus) => Number(failingAt.length > 0);
  const failed = ({ failures }: CallStatus) => sum(Object.values(failures));
  return totals.sort(
    (a, b) => isFailing(b) - isFailing(a) || failed(b) - failed(a) || (a.request < b.request ? -1 : 1),
  );
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0);
}
