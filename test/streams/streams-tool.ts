// Checks the application's group with Kafka's `kafka-streams-groups` tool.
import type { JavaTools } from '../interop/java/tools.ts';

/** Checks the tool's description of a group that has members. */
export async function checkRunningGroup(tools: JavaTools, group: string): Promise<string[]> {
  const describeArgs = ['--describe', '--group', group];
  const violations = [
    expectMatch('the group list', await tools.run('streams', ['--list', '--state']), `^${group}\\s+Stable`),
    expectMatch('the state', await tools.run('streams', [...describeArgs, '--state']), `^${group}\\s.*\\sStable\\s`),
    expectMatch('the members', await tools.run('streams', [...describeArgs, '--members']), `^${group}\\s.*\\d`),
    expectMatch('the offsets', await tools.run('streams', describeArgs), `^${group}\\s+${group}-\\w+\\s+0\\s+\\d+`),
  ];
  return violations.flat();
}

/** Deletes the group of a stopped application and checks that it is no longer listed. */
export async function checkGroupDeletion(tools: JavaTools, group: string): Promise<string[]> {
  await tools.run('streams', ['--delete', '--group', group]);
  const remaining = await tools.run('streams', ['--list']);
  return remaining.split('\n').includes(group) ? [`${group} is still listed after its deletion`] : [];
}

const expectMatch = (subject: string, text: string, pattern: string): string[] =>
  new RegExp(pattern, 'm').test(text) ? [] : [`unexpected kafka-streams-groups output for ${subject}: ${text}`];
