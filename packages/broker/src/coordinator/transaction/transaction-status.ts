// The states of a transaction, with Kafka's names and numbers:
//
//   (none), Empty, Complete*     --InitProducerId-------------------->  Empty
//   Empty, Ongoing, Complete*    --AddPartitionsToTxn---------------->  Ongoing
//   Ongoing                      --EndTxn (commit)------------------->  PrepareCommit
//   Ongoing                      --EndTxn (abort), timeout, fencing-->  PrepareAbort
//   Empty, Complete*             --EndTxn (abort), version 2 only---->  PrepareAbort
//   PrepareCommit, PrepareAbort  --all markers durable--------------->  CompleteCommit, CompleteAbort
//
// Dead and PrepareEpochFence are transient states in Kafka. Moldau never enters them, because it expires and
// fences in one step. They are still valid ListTransactions filters.

export const TRANSACTION_STATUSES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'Dead',
  'PrepareEpochFence',
] as const;

export type TransactionStatus = (typeof TRANSACTION_STATUSES)[number];

/** Returns the state's ID in `__transaction_state` records. */
export const statusNumber = (status: TransactionStatus): number => TRANSACTION_STATUSES.indexOf(status);

/**
 * Whether the outcome is decided but the markers are not all written. The transaction cannot change
 * meanwhile.
 */
export const isPrepared = (status: TransactionStatus): status is 'PrepareCommit' | 'PrepareAbort' =>
  status === 'PrepareCommit' || status === 'PrepareAbort';

export const isComplete = (status: TransactionStatus): status is 'CompleteCommit' | 'CompleteAbort' =>
  status === 'CompleteCommit' || status === 'CompleteAbort';
