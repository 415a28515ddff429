// `moldau transactions abort`: aborts the open transaction of a transactional id, or a hanging transaction. A
// hanging transaction is open in a partition but unknown to its coordinator.
//
// Invariant: if the coordinator knows a transaction, this command never aborts it in only one partition,
// because the transaction might still commit in the other partitions.

import type { Command } from 'commander';
import type { Admin, TopicPartition } from '@moldau/client';
import type { ActiveProducer } from '@moldau/client/admin';
import { CommandFailure, notFound, usageFailure } from '../command/command-failure.ts';
import {
  clientCommand,
  addYesOption,
  commandAction,
  type CommandContext,
} from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import { integerInRange } from '../command/option-values.ts';

interface AbortOptions {
  readonly start?: number;
  readonly producer?: number;
}

export function addTransactionsAbort(parent: Command): void {
  addYesOption(clientCommand(parent, 'abort <id-or-topic> [partition]'))
    .description(
      'Abort the open transaction of a transactional id and fence its producer, for example after the producer has crashed. ' +
        'With a topic and a partition, abort a hanging transaction, which "moldau transactions list --hanging" finds. ' +
        'A hanging transaction is unknown to its coordinator and blocks read_committed consumers indefinitely.',
    )
    .option(
      '--start <offset>',
      'select the hanging transaction that starts at this offset',
      integerInRange(0),
    )
    .option('--producer <id>', 'select the hanging transaction of this producer id', integerInRange(0))
    .action(
      commandAction<AbortOptions>(async (context, options, name: string, partition: string | undefined) => {
        if (partition === undefined) return abortById(context, options, name);
        if (!/^\d+$/.test(partition)) throw usageFailure(`"${partition}" is not a partition number.`);
        return abortHanging(context, options, { topic: name, partition: Number(partition) });
      }),
    );
}

async function abortById(context: CommandContext, options: AbortOptions, id: string): Promise<void> {
  if (options.start !== undefined || options.producer !== undefined)
    throw usageFailure(
      '--start and --producer require a topic and a partition.',
      `Usage: moldau transactions abort ${id} PARTITION.`,
    );
  const { transactions } = await context.admin();
  // Describe the transactional id first, because fencing an unknown id would create it.
  const { state, partitions } = await transactions.describe(id, context.call);
  if (state !== 'Ongoing')
    throw notFound(
      `${id} has no open transaction: its state is ${state}.`,
      '"moldau transactions list --state Ongoing" lists the open transactions.',
    );
  const partitionNames = partitions.map(({ topic, partition }) => `${topic}-${partition}`);
  await context.confirm(
    `The transaction of ${id} will be aborted. Its records in ` +
      `${partitionNames.join(', ') || 'no partition'} will be discarded, and its producer will be fenced.`,
  );
  await transactions.fence(id, context.call);
  await context.output.show({
    data: { transactionalId: id, partitions },
    tables: [`aborted: ${id} in ${partitionNames.join(', ') || 'no partition'}`],
  });
}

async function abortHanging(
  context: CommandContext,
  options: AbortOptions,
  topicPartition: TopicPartition,
): Promise<void> {
  const { topic, partition } = topicPartition;
  const admin = await context.admin();
  const producer = await findOpenTransaction(context, admin, options, topicPartition);
  await assertHanging(context, admin, topicPartition, producer.producerId);
  const { producerId, producerEpoch, coordinatorEpoch, transactionStart } = producer;
  await context.confirm(
    `The transaction of producer ${producerId} that starts at offset ${transactionStart} of ` +
      `${topic}-${partition} will be aborted. Its records in this partition will be discarded.`,
  );
  const abortSpec = { topic, partition, producerId, producerEpoch, coordinatorEpoch };
  await admin.transactions.abort(abortSpec, context.call);
  await context.output.show({
    data: { topic, partition, producerId, startOffset: transactionStart },
    tables: [`aborted: ${topic}-${partition} from offset ${transactionStart}`],
  });
}

async function findOpenTransaction(
  context: CommandContext,
  admin: Admin,
  options: AbortOptions,
  topicPartition: TopicPartition,
): Promise<ActiveProducer> {
  const partitionName = `${topicPartition.topic}-${topicPartition.partition}`;
  const matching = (await admin.transactions.describeProducers(topicPartition, context.call)).filter(
    ({ transactionStart, producerId }) =>
      transactionStart !== undefined &&
      (options.start === undefined || transactionStart === options.start) &&
      (options.producer === undefined || producerId === options.producer),
  );
  const [found] = matching;
  if (found === undefined)
    throw notFound(
      `No such transaction is open in ${partitionName}.`,
      '"moldau transactions list --hanging" lists the hanging transactions.',
    );
  if (matching.length === 1) return found;
  const starts = matching.map(({ transactionStart }) => transactionStart).join(', ');
  throw usageFailure(
    `${matching.length} transactions are open in ${partitionName}, from offsets ${starts}.`,
    'Select one with --start.',
  );
}

/**
 * Checks that the producer's open transaction in this partition is hanging, which means that no coordinator
 * knows about it.
 * @throws CommandFailure if a coordinator knows about the transaction
 */
async function assertHanging(
  context: CommandContext,
  { transactions }: Admin,
  { topic, partition }: TopicPartition,
  producerId: number,
): Promise<void> {
  const listed = await transactions.list({ ...context.call, producerIds: [producerId] });
  const ids = listed.map(({ transactionalId }) => transactionalId);
  const known = (await transactions.describe(ids, context.call)).values.find(({ partitions }) =>
    partitions.some((each) => each.topic === topic && each.partition === partition),
  );
  if (known === undefined) return;
  throw new CommandFailure(
    EXIT.failed,
    `This transaction is not hanging: it belongs to transactional id ${known.transactionalId} ` +
      `(state ${known.state}), and it must end in all its partitions together.`,
    `To abort the whole transaction: moldau transactions abort ${known.transactionalId}`,
  );
}
