/** An in-memory `Admin` whose data a test sets, and which counts its calls. */
import type {
  Admin,
  CallStatus,
  Finding,
  MemberInfo,
  MemberStatus,
  QuorumStatus,
  TimelineEvent,
} from '../../src/modules/admin/types.js';

export function member(n: number, more: Partial<MemberInfo> = {}): MemberInfo {
  return {
    id: `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`,
    address: `10.0.${n >> 8}.${n & 255}:8000`,
    state: 'alive',
    version: '1.4.0',
    library: 'current',
    tags: ['api'],
    metadata: { name: `api-${n}`, zone: `eu-${n % 4}` },
    ...more,
  };
}

export function statusOf({ id, address, version }: MemberInfo, total: number): MemberStatus {
  return {
    id,
    address,
    version,
    health: { status: 'connected', ready: true, reasons: [] },
    gauges: { overdueSchedules: 0, unsavedWrites: 0, stateFollowers: 0 },
    counters: {
      messagesSent: total,
      broadcastsSent: 2 * total,
      broadcastsReceived: 7 * total,
      requestsSent: 3 * total,
      requestsReceived: 4 * total,
      framesSent: 5 * total,
      framesReceived: 6 * total,
    },
  };
}

export function fakeAdmin(members: MemberInfo[]) {
  const calls = { members: 0, status: 0, doctor: 0, events: 0 };
  const data = {
    members,
    quorums: [] as QuorumStatus[],
    calls: undefined as CallStatus[] | undefined,
    earlierDeaths: undefined as MemberInfo[] | undefined,
    findings: [] as Finding[],
    notes: undefined as string[] | undefined,
    events: [] as TimelineEvent[],
    /** Runs before each call, to delay or fail it. */
    before: async (_call: keyof typeof calls): Promise<void> => {},
  };
  const call =
    <T>(name: keyof typeof calls, result: () => T) =>
    async () => {
      calls[name]++;
      await data.before(name);
      return result();
    };
  const admin: Admin = {
    members: call('members', () => data.members),
    status: call('status', () => ({
      members: data.members.map((one) => statusOf(one, 10 * calls.status)),
      unanswered: [],
      quorums: data.quorums,
      stores: [],
      gateways: [],
      calls: data.calls,
      earlierDeaths: data.earlierDeaths,
    })),
    doctor: call('doctor', () => ({
      findings: data.findings,
      notes: data.notes,
      checked: data.members.length,
      unanswered: [],
    })),
    events: call('events', () => ({ events: data.events, unanswered: [] })),
    close: async () => {},
  };
  return { admin, calls, data };
}
