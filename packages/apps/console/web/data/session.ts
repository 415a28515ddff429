// The user's session.
import { useState } from 'react';
import type { Session } from '../../src/api/session/session-contract.ts';
import { request, SESSION_URL, useApi } from './api.ts';

/** Returns the session, or undefined until it has loaded. */
export function useSession(): Session | undefined {
  return useApi<Session>(SESSION_URL, {}, { interval: false }).data;
}

/** During an outage the state is `active`, so that the views show their own error states. */
export function useLoginState(): 'loading' | 'active' | 'required' | 'ended' {
  const [isRejected, setRejected] = useState(false);
  const { data, error, isFetched } = useApi<Session>(
    SESSION_URL,
    {},
    { interval: false, enabled: !isRejected },
  );
  if (error?.status === 401 && !isRejected) setRejected(true);
  if (isRejected) return data === undefined ? 'required' : 'ended';
  return isFetched ? 'active' : 'loading';
}

export async function logOut(): Promise<void> {
  await request('POST', '/logout', {});
  location.assign('/');
}
