// Checks the application's group with Kafka's `kafka-streams-groups` tool.
import type { JavaTools } from '../interop/java/tools.ts';

/** Checks the tool's description of a group that has members. */
export async function violationsOfRunningGroup(tools: JavaTools, group: string): Promise<string[]> {
  const about = ['--describe', '--group', group];
  const violations = [
    expects('the group list', await tools.run('streams', ['--list', '--state']), `^${group}\\s+Stable`),
    expects('the state', await tools.run('streams', [...about, '--state']), `^${group}\\s.*\\sStable\\s`),
    expects('the members', await tools.run('streams', [...about, '--members']), `^${group}\\s.*\\d`),
    expects('the offsets', await tools.run('streams', about), `^${group}\\s+${group}-\\w+\\s+0\\s+\\d+`),
  ];
  return violations.flat();
}

/** Deletes the group of a stopped application and checks that it is no longer listed. */
export async function violationsOfDeletion(tools: JavaTools, group: string): Promise<string[]> {
  await tools.run('streams', ['--delete', '--group', group]);
  const left = await tools.run('streams', ['--list']);
  return left.split('\n').includes(group) ? [`${group} is still listed after its deletion`] : [];
}

const expects = (what: string, text: string, pattern: string): string[] =>
  new RegExp(pattern, 'm').test(text) ? [] : [`unexpected kafka-streams-groups output for ${what}: ${text}`];
