// Runs the transaction scenarios against a real broker and prints the transcripts in golden file format:
//
//   node kafka-transaction-scenarios.ts HOST:PORT [name filter]
//
// The broker needs `__transaction_state`, the topics `orders` and `payments` with 3 partitions each, and
// SCENARIO_CONFIG:
//
//   transaction.max.timeout.ms=60000 transaction.abort.timed.out.transaction.cleanup.interval.ms=100
//   unstable.api.versions.enable=true
import { setTimeout as sleep } from 'node:timers/promises';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from '@moldau/protocol/messages/describe-transactions';
import { endTxnRequest, endTxnResponse } from '@moldau/protocol/messages/end-txn';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  listTransactionsRequest,
  listTransactionsResponse,
} from '@moldau/protocol/messages/list-transactions';
import { createSenderFactory } from '../scenario-client.ts';
import { SCENARIOS } from './transaction-scenarios.ts';
import { type Producer, type TransactionApi, TransactionTranscript } from './transaction-transcript.ts';

/** How long to wait for a real broker to write markers. */
const IDLE_MS = 300;

const [address = '127.0.0.1:9092', filter = ''] = process.argv.slice(2);

const senderFor = createSenderFactory(address);

const coordinator: TransactionApi = {
  initProducerId: senderFor(initProducerIdRequest, initProducerIdResponse),
  addPartitionsToTxn: senderFor(addPartitionsToTxnRequest, addPartitionsToTxnResponse),
  addOffsetsToTxn: senderFor(addOffsetsToTxnRequest, addOffsetsToTxnResponse),
  endTxn: senderFor(endTxnRequest, endTxnResponse),
  describeTransactions: senderFor(describeTransactionsRequest, describeTransactionsResponse),
  listTransactions: senderFor(listTransactionsRequest, listTransactionsResponse),
};

async function bumpEpochTo(transactionalId: string, producer: Producer, epoch: number): Promise<void> {
  const request = newInitProducerIdRequest({ transactionalId, transactionTimeoutMs: 30_000 });
  for (let current = producer.epoch; current !== epoch;)
    current = (await coordinator.initProducerId(request, { apiVersion: 5 })).producerEpoch;
}

const runId = Date.now();
const transcripts = await Promise.all(
  Object.entries(SCENARIOS)
    .filter(([name]) => name.includes(filter))
    .map(async ([name, scenario], index) => {
      const env = {
        coordinator,
        waitUntilIdle: () => sleep(IDLE_MS),
        advance: (ms: number) => sleep(ms),
        bumpEpochTo,
        timeScale: 1,
      };
      const transcript = new TransactionTranscript(env, `scenario-${runId}-${index}`);
      try {
        await scenario(transcript);
      } catch (error) {
        return `## ${name}\n${transcript.read()}\n  ${String(error)}\n`;
      }
      return `## ${name}\n${transcript.read()}\n`;
    }),
);
process.stdout.write(transcripts.join('\n'), () => process.exit(0));
