// The program of the child process in which a broker runs the console. See console/console-child.ts.
//
// Invariants:
// - It serves only requests that carry the supervisor's token, because it trusts their client address.
// - It exits when the IPC channel closes, which also happens when the broker is killed.
import { timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { flushCompileCache } from 'node:module';
import type { AddressInfo } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { getRequestListener } from '@hono/node-server';
import { createLogger } from '@moldau/client/logger';
import { createConsole, type SessionStore } from '@moldau/console';
import { type Dialer, formatAddress } from '@moldau/runtime';
import { ignoreStopSignals, preferForOomKill, sendToParent } from '@moldau/runtime/node/child-program';
import { VERSION } from './version.ts';
import { createDialer } from './console/console-dialer.ts';
import {
  ADDRESS_HEADER,
  type ChildMessage,
  type ConsoleSetup,
  type SessionCall,
  type SupervisorMessage,
  TOKEN_HEADER,
} from './console/console-child.ts';

/** How long responses in progress may take at shutdown. */
const EXIT_TIMEOUT_MS = 1000;

const send: (message: ChildMessage, onSent?: () => void) => void = sendToParent;

let hostRestrictedUsers: ReadonlySet<string> = new Set();
let exemptUsers: ReadonlySet<string> = new Set();
let current: { readonly access: ConsoleSetup['access']; readonly dialer: Dialer } | undefined;

/** New connections use the new certificates. */
function applyAccess(access: ConsoleSetup['access']): void {
  if (!isDeepStrictEqual(access, current?.access)) current = { access, dialer: createDialer(access) };
}

/** The calls that wait for the supervisor. Each belongs to a request in progress. */
const calls = new Map<number, PromiseWithResolvers<unknown>>();
let nextCallId = 0;

function callSupervisor<Result>(call: SessionCall): Promise<Result> {
  const id = nextCallId++;
  const pending = Promise.withResolvers<unknown>();
  calls.set(id, pending);
  send({ type: 'call', id, call });
  return pending.promise.finally(() => calls.delete(id)) as Promise<Result>;
}

const sessions: SessionStore = {
  describe: (...args) => callSupervisor({ method: 'describe', args }),
  logOut: (...args) => callSupervisor({ method: 'logOut', args }),
};

function checkHostAcls(user = 'ANONYMOUS', clientAddress: string): string | undefined {
  const isLocal = /^(?:127\.|::1$)/.test(clientAddress);
  const isRestricted = hostRestrictedUsers.has(user) || hostRestrictedUsers.has('*');
  if (isLocal || !isRestricted || exemptUsers.has(user)) return undefined;
  return (
    `An ACL of the user "${user}" depends on the client's host, but brokers see the console's address. ` +
    'To accept that, start the brokers with --console-allow host-acls.'
  );
}

async function serve({ access, options }: ConsoleSetup, token: Buffer): Promise<void> {
  exemptUsers = new Set(access.superUsers);
  applyAccess(access);
  const running = createConsole({
    ...options,
    connection: {
      brokers: access.localBrokers.map(({ bound }) => formatAddress(bound)),
      // Each request reports its own failure, and stderr is the broker's JSON log.
      logger: createLogger(() => {}),
      runtime: {
        network: { connect: (...args: Parameters<Dialer['connect']>) => current!.dialer.connect(...args) },
      },
    },
    login: access.login && { ...access.login, shared: { secret: access.login.secret, sessions } },
    authorize: checkHostAcls,
    version: VERSION,
    onError: (error) => send({ type: 'error', stack: (error as Error | undefined)?.stack ?? String(error) }),
  });
  const listener = getRequestListener(
    (request) => {
      const presented = Buffer.from(request.headers.get(TOKEN_HEADER) ?? '');
      if (presented.length !== token.length || !timingSafeEqual(presented, token))
        return new Response(null, { status: 403 });
      return running.app.fetch(request, { clientAddress: request.headers.get(ADDRESS_HEADER) });
    },
    { overrideGlobalObjects: false },
  );
  // The supervisor closes idle connections. If both sides did, a request could race with the close.
  const server = process
    .getBuiltinModule('node:http')
    .createServer({ keepAliveTimeout: 0, maxHeaderSize: 32 * 1024 }, (...args) => void listener(...args));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  process.once('disconnect', () => {
    server.close();
    void running.close();
  });
  send({ type: 'listening', port: (server.address() as AddressInfo).port });
}

// Node.js would write the cache at exit, but this process can be killed.
flushCompileCache();
process.title = 'moldau-console';
ignoreStopSignals();
process.once('disconnect', () => setTimeout(() => process.exit(0), EXIT_TIMEOUT_MS).unref());
process.on('message', (message: SupervisorMessage) => {
  if (message.type === 'start') void serve(message.setup, Buffer.from(message.token));
  else if (message.type === 'stop') process.disconnect?.();
  else if (message.type === 'access') applyAccess(message.access);
  else if (message.type === 'host-restricted') hostRestrictedUsers = new Set(message.users);
  else if (message.error === undefined) calls.get(message.id)?.resolve(message.value);
  else calls.get(message.id)?.reject(new Error(message.error));
});
preferForOomKill();
