// Maps JoinGroup and SyncGroup error codes to the member's reaction.
//
//   error code               resets                     rejoins
//   UNKNOWN_MEMBER_ID        member id and generation   after a backoff
//   ILLEGAL_GENERATION       generation                 after a backoff
//   REBALANCE_IN_PROGRESS    nothing                    immediately
//   other retriable errors   nothing                    after a backoff
//   all others               nothing                    never (fatal)

import { ErrorCode } from '@moldau/protocol';

import { isRetriableGroupError } from '../group-errors.ts';

export interface JoinErrorAction {
  readonly resets: 'id' | 'generation' | 'nothing';
  readonly rejoins: 'immediately' | 'later' | 'never';
  /** The reason for the next JoinGroup. Undefined keeps the previous one. */
  readonly reason?: string;
}

export function classifyJoinError(code: number): JoinErrorAction {
  switch (code) {
    case ErrorCode.UNKNOWN_MEMBER_ID:
      return { resets: 'id', rejoins: 'later', reason: 'the member id is unknown to the coordinator' };
    case ErrorCode.ILLEGAL_GENERATION:
      return { resets: 'generation', rejoins: 'later', reason: 'the generation is stale' };
    case ErrorCode.REBALANCE_IN_PROGRESS:
      return { resets: 'nothing', rejoins: 'immediately', reason: 'the group started another rebalance' };
    // During a rolling upgrade, the coordinator may support this version on a later attempt.
    case ErrorCode.UNSUPPORTED_VERSION:
      return { resets: 'nothing', rejoins: 'later' };
    default:
      return { resets: 'nothing', rejoins: isRetriableGroupError(code) ? 'later' : 'never' };
  }
}
