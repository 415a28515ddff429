// Remembers the sessions that have ended. A session is only a cookie, so a copy of it would otherwise outlive
// the logout. The built-in console keeps this state in the cluster's metadata, where every broker sees it.
import { isObsolete, isRevoked, type Revocable, type RevocationList, revoke } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

export interface SessionStore {
  /**
   * Called for each request. `credentialVersion` changes with the user's password, if the store can know
   * that. The console then ends the user's sessions, and verifies other credentials again at once.
   */
  describe(
    user: string,
  ): Promise<{ readonly credentialVersion: string; readonly logouts: RevocationList | undefined }>;
  logOut(user: string, session: Revocable): Promise<void>;
}

/** Creates a store for the sessions of one process. It has one entry for each user who has logged out. */
export function createMemorySessionStore(clock: Clock): SessionStore {
  const logouts = new Map<string, RevocationList>();
  return {
    describe: async (user) => ({ credentialVersion: '', logouts: logouts.get(user) }),
    async logOut(user, session) {
      for (const [name, list] of logouts) if (isObsolete(list, clock.now())) logouts.delete(name);
      if (!isRevoked(logouts.get(user), session)) logouts.set(user, revoke(logouts.get(user), session));
    },
  };
}
