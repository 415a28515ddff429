// Scenarios shared by consumer groups and streams groups: joining, leaving, session expiry, revocation and
// offset commits.
import type { ModernGroupTranscript, OffsetCoordinator } from './modern-group-transcript.ts';

/** The transcript methods that these scenarios need. */
interface ScenarioDriver extends Pick<
  ModernGroupTranscript<OffsetCoordinator>,
  'advance' | 'commit' | 'fetch'
> {
  join(name: string): Promise<void>;
  /** @param overrides a member epoch to send instead of the last one received */
  heartbeat(name: string, overrides?: { readonly memberEpoch: number }, suffix?: string): Promise<void>;
  /** Like `heartbeat`, but omits the owned partitions or tasks. */
  heartbeatWithoutOwned(name: string, overrides?: { readonly memberEpoch: number }): Promise<void>;
  leave(name: string): Promise<void>;
  describe(): Promise<void>;
}

/** Also used for share groups. */
export async function sessionExpiryScenario(
  t: Pick<ScenarioDriver, 'join' | 'describe' | 'advance'> & { heartbeat(name: string): Promise<void> },
): Promise<void> {
  await t.join('a');
  await t.join('b');
  await t.advance(900);
  await t.heartbeat('b');
  await t.advance(900);
  await t.heartbeat('b');
  await t.heartbeat('a');
  await t.describe();
}

export const MEMBER_SCENARIOS = {
  'one member joins, commits and leaves': async (t) => {
    await t.describe();
    await t.join('a');
    await t.describe();
    await t.commit('a', 7);
    await t.heartbeat('a');
    await t.leave('a');
    await t.describe();
    await t.fetch(null);
    await t.leave('a');
    await t.heartbeat('a');
    await t.join('b');
  },
  'an assignment moves only after the previous owner has revoked it': async (t) => {
    await t.join('a');
    await t.join('b');
    await t.describe();
    await t.heartbeat('b');
    await t.heartbeatWithoutOwned('a');
    await t.describe();
    await t.heartbeat('b');
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.describe();
    await t.leave('a');
    await t.heartbeat('b');
    await t.describe();
  },
  'heartbeats with the wrong member epoch are fenced': async (t) => {
    await t.heartbeat('a', { memberEpoch: 1 });
    await t.join('a');
    await t.join('b');
    await t.heartbeat('a', { memberEpoch: 9 });
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.heartbeat('a', { memberEpoch: 2 }, ' as if the last response was lost');
    await t.heartbeatWithoutOwned('a', { memberEpoch: 2 });
    await t.heartbeat('a', { memberEpoch: 1 });
    await t.join('a');
    await t.describe();
  },
  'members that miss their heartbeats are removed': sessionExpiryScenario,
  'commits with older member epochs': async (t) => {
    await t.join('a');
    await t.join('b');
    await t.heartbeat('a');
    await t.heartbeat('a');
    await t.heartbeat('b');
    await t.commit('a', 1);
    await t.commit('a', 2, { epoch: 2 });
    await t.commit('a', 3, { epoch: 1 });
    await t.commit('a', 4, { epoch: 9 });
    await t.commit('a', 5, { epoch: 2, partition: 2 });
    await t.commit('b', 6, { epoch: 2, partition: 2 });
    await t.commit('b', 7, { partition: 2 });
    await t.commit('nobody', 8, { epoch: -1 });
    await t.commit('a', 9, { epoch: -1 });
    await t.fetch('a', 3);
    await t.fetch('a', 2);
    await t.fetch('nobody', 2);
    await t.fetch(null);
  },
} satisfies Readonly<Record<string, (t: ScenarioDriver) => Promise<void>>>;
