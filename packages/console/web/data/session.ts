// The user's session.
import type { Session } from '../../src/api/session/session-contract.ts';
import { useApi } from './api.ts';

/** Returns the session, or undefined until it has loaded. */
export function useSession(): Session | undefined {
  return useApi<Session>('/session', {}, { interval: false }).data;
}
