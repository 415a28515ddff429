// Checks that broker ids exist before a command uses them. Given an unknown id, the client would wait instead
// of failing, because that broker might still be starting.

import { notFound } from '../command/command-failure.ts';
import type { CommandContext } from '../command/client-command.ts';

/** @throws CommandFailure if any of the ids does not belong to a broker of the cluster */
export async function expectBrokers(context: CommandContext, ids: readonly number[]): Promise<void> {
  const admin = await context.admin();
  const { brokers } = await admin.cluster.describe(context.call);
  const missing = ids.find((id) => !brokers.some((each) => each.id === id));
  if (missing !== undefined)
    throw notFound(`Broker ${missing} does not exist.`, '"moldau brokers list" lists the brokers.');
}
