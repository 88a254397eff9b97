/**
 * The lanes of a stream. Each lane keeps its own order and has its own credit, so that a slow
 * handler or a large message in one lane does not delay the others.
 */
import type { Limits } from '../../base/limits.js';
import { GO_VOTE, isForApplication, isModuleType, TYPES } from '../../messages/message-types.js';

export const APPLICATION_LANE = 0;
/** The lane of Go's votes. 0.10.0 accepts only the lanes of module types, and no module uses this one. */
const GO_VOTE_LANE = 94;
/** Added to a lane's number for the responses to its requests. */
const RESPONSES = 128;
/** The lane of responses to the application's requests. */
export const RESPONSE_LANE = APPLICATION_LANE + RESPONSES;

/**
 * Items of one lane that the receiver has not consumed. Source: the default `incomingRequestsMax`,
 * so that one caller cannot overload a handler that responds at once.
 */
export const CREDIT_ITEMS = 1000;
/** Bytes of these items; the last item may exceed it. Source: the default maximum of Linux's TCP send buffer. */
export const CREDIT_BYTES = 4 * 1024 * 1024;
/** The memory of a queued item beside its payload. Source: estimate for V8. */
export const ITEM_BYTES = 256;
/** The largest header of a segment without a route. */
export const HEAD_BYTES = 20;

/** The lane of messages and requests of one type. */
export function laneOf(messageType: number): number {
  // The two forms of a hub's frames keep one order.
  if (messageType === TYPES.channelBytes.type) return TYPES.channelFrame.type;
  if (messageType === GO_VOTE) return GO_VOTE_LANE;
  return isModuleType(messageType) ? messageType : APPLICATION_LANE;
}

/** The lane of responses to requests of one type. */
export function responseLaneOf(messageType: number): number {
  return laneOf(messageType) + RESPONSES;
}

/** Whether a number from the network names a lane. */
export function isLane(lane: number): boolean {
  return laneOf(lane % RESPONSES) === lane % RESPONSES;
}

/** Whether a lane carries the application's data: its messages, requests, responses or channels. */
export function isApplicationLane(lane: number): boolean {
  return isForApplication(lane % RESPONSES);
}

/** The credit in bytes that a sender uses. A small send queue makes it smaller. */
export function creditBytes({ sendQueueBytesMax }: Limits): number {
  return Math.min(CREDIT_BYTES, sendQueueBytesMax / 4);
}
