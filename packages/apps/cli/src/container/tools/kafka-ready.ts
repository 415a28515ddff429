// `cub kafka-ready` and `ub kafka-ready` of Confluent's images: wait until a cluster has enough brokers.
import { sleep } from '@moldau/primitives';
import { NodeClock } from '@moldau/runtime/node';
import type { Command } from 'commander';
import { clientCommand, commandAction } from '../../command/client-command.ts';
import { CommandFailure, explainError } from '../../command/command-failure.ts';
import { EXIT } from '../../command/exit-code.ts';
import { integerInRange } from '../../command/option-values.ts';

const POLL_MS = 500;
const MAX_SECONDS = 86_400;

export function addKafkaReady(parent: Command): void {
  clientCommand(parent, 'kafka-ready')
    .argument('<brokers>', 'the minimum number of brokers', integerInRange(0, 10_000))
    .argument('<seconds>', 'how long to wait', integerInRange(1, MAX_SECONDS))
    .action(
      commandAction(async (context, _, expected: number, seconds: number) => {
        const admin = await context.admin();
        const clock = new NodeClock({ keepAlive: true });
        // Loading the client does not count, because a short timeout would otherwise pass without an attempt.
        const deadlineMs = clock.monotonic() + seconds * 1000;
        let reason = '';
        for (
          let timeout = seconds * 1000;
          timeout > 0;
          timeout = Math.floor(deadlineMs - clock.monotonic())
        ) {
          try {
            const { brokers } = await admin.cluster.describe({ signal: context.signal, timeout });
            if (brokers.length >= expected) return;
            reason = `The cluster has ${brokers.length}.`;
          } catch (error) {
            // An init container may create the user later, so a failed authentication is retried too.
            reason ||= explainError(error).message;
          }
          await sleep(clock, POLL_MS, context.signal);
          context.signal.throwIfAborted();
        }
        throw new CommandFailure(EXIT.failed, `Expected ${expected} brokers within ${seconds} s. ${reason}`);
      }),
    );
}
