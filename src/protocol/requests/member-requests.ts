/** Requests and messages of full members. The rules toward Go peers send those that are for a Go peer. */

import type { MemberId } from '../../base/member-id.js';
import type { Answer, Input, Outgoing } from '../input.js';
import type { KnownMember } from '../membership/row.js';
import { type RequestContext, type RequestInput, Requests } from './requests.js';

interface MemberRequestContext extends RequestContext {
  readonly goRules:
    | {
        send(row: KnownMember, message: Outgoing, reliable: boolean, ref: number): void;
        request(row: KnownMember, message: Outgoing, timeoutMs: number, done: (answer: Answer) => void): void;
      }
    | undefined;
}

export class MemberRequests extends Requests {
  constructor(private readonly context: MemberRequestContext) {
    super(context);
  }

  protected override target(to: MemberId, ref: number): KnownMember | undefined {
    const row = super.target(to, ref);
    if (row?.dialect !== 'v1' || this.context.goRules) return row;
    this.fail(ref, 'ERR_UNREACHABLE', `${to} is a Go peer; pass the v1 option`);
    return undefined;
  }

  protected override pass(row: KnownMember, input: Extract<Input, { type: 'send' }>): void {
    if (row.dialect === 'v1') this.context.goRules?.send(row, input, input.reliable, input.ref);
    else super.pass(row, input);
  }

  protected override ask(row: KnownMember, input: RequestInput, messageId: bigint): object | undefined {
    if (row.dialect === 'native') return super.ask(row, input, messageId);
    this.context.goRules?.request(row, input, input.timeoutMs, (answer) => {
      const pending = this.take(messageId);
      if (pending) this.context.emit({ type: 'settled', ref: pending.ref, ...answer });
    });
    return undefined;
  }
}
