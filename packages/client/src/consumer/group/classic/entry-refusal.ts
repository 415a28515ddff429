// Maps JoinGroup and SyncGroup error codes to the member's reaction.
//
//   error code               resets                     rejoins
//   UNKNOWN_MEMBER_ID        member id and generation   after a backoff
//   ILLEGAL_GENERATION       generation                 after a backoff
//   REBALANCE_IN_PROGRESS    nothing                    immediately
//   other retriable errors   nothing                    after a backoff
//   all others               nothing                    never (fatal)

import { ErrorCode } from '@moldau/protocol';

import { mayRetry } from '../group-errors.ts';

export interface EntryRefusal {
  readonly forgets: 'id' | 'generation' | 'nothing';
  readonly joins: 'immediately' | 'later' | 'never';
  /** The reason for the next JoinGroup. Undefined keeps the previous one. */
  readonly reason?: string;
}

export function entryRefusal(code: number): EntryRefusal {
  switch (code) {
    case ErrorCode.UNKNOWN_MEMBER_ID:
      return { forgets: 'id', joins: 'later', reason: 'the member id is unknown to the coordinator' };
    case ErrorCode.ILLEGAL_GENERATION:
      return { forgets: 'generation', joins: 'later', reason: 'the generation is stale' };
    case ErrorCode.REBALANCE_IN_PROGRESS:
      return { forgets: 'nothing', joins: 'immediately', reason: 'the group started another rebalance' };
    // During a rolling upgrade, the coordinator may support this version on a later attempt.
    case ErrorCode.UNSUPPORTED_VERSION:
      return { forgets: 'nothing', joins: 'later' };
    default:
      return { forgets: 'nothing', joins: mayRetry(code) ? 'later' : 'never' };
  }
}
