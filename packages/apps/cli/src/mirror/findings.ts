// Sends a mirror operation, and prints its findings.
import type { alterMirror, MirrorFinding } from '@moldau/mirror/admin';
import { escapeControlChars } from '@moldau/primitives';
import type { CommandContext } from '../command/client-command.ts';

export type MirrorResponse = Awaited<ReturnType<typeof alterMirror>>;

export async function sendOperation(
  context: CommandContext,
  request: Parameters<typeof alterMirror>[1],
): Promise<MirrorResponse> {
  const admin = await import('@moldau/mirror/admin');
  return await admin.alterMirror(await context.cluster(), request, context.call);
}

/** Prints the findings, and then one line with the outcome. */
export async function showOutcome(
  { output }: CommandContext,
  name: string,
  { isApplied, topics, findings }: MirrorResponse,
  outcome: string,
): Promise<void> {
  await output.show({
    data: { name, isApplied, topics, findings: findings.map(toFindingData) },
    tables: [...(findings.length === 0 ? [] : [formatFindings(findings)]), outcome],
  });
}

export const toFindingData = ({ kind, isBlocking, topic, partition, group, message }: MirrorFinding) => ({
  kind,
  isBlocking,
  topic,
  partition: partition < 0 ? null : partition,
  group,
  message,
});

/** A table would cut the messages off, so each finding has a line. */
export function formatFindings(findings: readonly MirrorFinding[]): string {
  return findings
    .map(({ kind, topic, partition, group, message }) => {
      const subject =
        group === null
          ? topic === null
            ? ''
            : ` ${topic}${partition < 0 ? '' : `-${partition}`}`
          : ` group ${group}`;
      // The source controls parts of this text.
      return escapeControlChars(`[${kind}]${subject}${subject === '' ? '' : ':'} ${message}`);
    })
    .join('\n');
}
