// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startBroker } from '@moldau/testing';
import { Hono } from 'hono';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import {
  basicAuthorization,
  startTestConsole,
  type TestCaller,
  type TestConsole,
} from '../../../test-support/test-console.ts';
import { startTestProvider, TOKEN_LIFETIME_SECONDS } from '../../../test-support/test-provider.ts';
import { createConsole } from '../../console.ts';
import { Authenticator, type LoginOptions, SESSION_LIFETIME_MS, type UserLease } from './authenticator.ts';
import { IDLE_TIMEOUT_MS, MAX_UNVERIFIED_MS, VERIFY_INTERVAL_MS } from './client-pool.ts';
import { createMemorySessionStore } from './session-store.ts';

const ORIGIN = 'http://localhost';
const LOGIN = { mechanisms: ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'OAUTHBEARER'] };
const ALICE = { user: 'alice', password: 'alice-password' };

/** Keeps cookies and follows redirects until it reaches a page of the console. */
class Browser {
  readonly cookies = new Map<string, string>();
  readonly #console: Pick<TestCaller, 'fetch'>;

  constructor(console: Pick<TestCaller, 'fetch'>) {
    this.#console = console;
  }

  get headers(): { cookie: string } {
    return { cookie: Array.from(this.cookies, (pair) => pair.join('=')).join('; ') };
  }

  async send(url: string, body?: object): Promise<Response> {
    const headers = { ...this.headers, 'content-type': 'application/json' };
    const init = {
      headers,
      redirect: 'manual',
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    } as const;
    const isProvider = url.startsWith('http://127.');
    const response = await (isProvider ? fetch(url, init) : this.#console.fetch(url, init));
    for (const line of response.headers.getSetCookie()) {
      const [, name, value] = /^([^=]+)=([^;]*)/.exec(line)!;
      if (value === '') this.cookies.delete(name!);
      else this.cookies.set(name!, value!);
    }
    return response;
  }

  /** Returns the first redirect target that matches `until`, without requesting it. */
  async follow(url: string, until = /^\/(?!api\/|interaction\/)/): Promise<string> {
    const location = (await this.send(url)).headers.get('location')!;
    return until.test(location) ? location : this.follow(new URL(location, new URL(url, ORIGIN)).href, until);
  }

  /** Returns the user's name, or the status of the error. */
  async user(): Promise<string | number> {
    const response = await this.send('/api/v1/session');
    return response.ok ? ((await response.json()) as { user: string }).user : response.status;
  }
}

async function startWithPassword(login: Partial<LoginOptions> = {}) {
  const clock = new SimulatedClock();
  const api = await startTestConsole(
    { secure: true },
    { clock, login: { ...LOGIN, failureDelayMs: 0, ...login } },
  );
  await api.createUser('alice');
  const browser = new Browser(api.withHeaders({}));
  const response = await browser.send('/api/v1/login', ALICE);
  return { api, clock, browser, response, [Symbol.asyncDispose]: () => api[Symbol.asyncDispose]() };
}

async function openStream(api: TestConsole, browser: Browser): Promise<Response> {
  await api.kafka.admin.topics.create({ topic: 'orders' });
  const acl = { principal: 'User:alice', operation: 'read', permission: 'allow' } as const;
  await api.kafka.admin.acls.create({ ...acl, resourceType: 'topic', resourceName: 'orders' });
  const stream = await browser.send('/api/v1/topics/orders/records/follow');
  assert.equal(stream.status, 200);
  return stream;
}

test('a session cookie is sealed and expires', async () => {
  await using started = await startWithPassword();
  const { api, clock, browser, response } = started;
  assert.match(response.headers.get('set-cookie')!, /Max-Age=43200; Path=\/api\/; HttpOnly; SameSite=Lax$/);
  assert.equal(await browser.user(), 'alice');
  const altered = browser.headers.cookie.replace(/\.(?=[^.]*\.[^.]*$)/, '.AAAA');
  assert.equal((await api.withHeaders({ cookie: altered }).request('GET', '/session')).status, 401);
  clock.advance(SESSION_LIFETIME_MS);
  assert.equal(await browser.user(), 401);
  assert.equal(browser.cookies.size, 0);
});

for (const isShared of [false, true])
  test(`another process ${isShared ? 'with the same store ends' : 'does not know'} a session`, async () => {
    const shared = isShared
      ? { secret: 'secret', sessions: createMemorySessionStore(new SimulatedClock()) }
      : undefined;
    await using started = await startWithPassword({ shared });
    const { api, clock, browser } = started;
    const { sasl: _, ...connection } = api.broker.connection;
    const other = createConsole({
      connection,
      login: { ...LOGIN, shared },
      clock,
      version: '',
      onError: assert.ifError,
    });
    await using _close = { [Symbol.asyncDispose]: () => other.close() };
    const init = { headers: { ...browser.headers, 'content-type': 'application/json' } };
    const statusInOther = async () => (await other.app.request('/api/v1/session', init)).status;
    assert.equal(await statusInOther(), isShared ? 200 : 401);
    const logout = await other.app.request('/api/v1/logout', { ...init, method: 'POST', body: '{}' });
    assert.equal(logout.status, isShared ? 200 : 409);
    assert.equal(await browser.user(), isShared ? 401 : 'alice');
    await browser.send('/api/v1/logout', {});
    assert.equal(await statusInOther(), 401);
  });

test('a SCRAM session outlasts its idle client, but not a password that is changed back unnoticed', async () => {
  await using started = await startWithPassword();
  const { api, clock, browser } = started;
  clock.advance(2 * IDLE_TIMEOUT_MS);
  assert.equal(await browser.user(), 'alice');
  const stream = await openStream(api, browser);
  const copy = api.withHeaders(browser.headers);
  for (const password of ['new', 'alice-password'])
    await api.kafka.admin.users.set({ user: 'alice', password, mechanism: 'SCRAM-SHA-256' });
  clock.advance(VERIFY_INTERVAL_MS);
  assert.equal(await browser.user(), 401);
  await browser.send('/api/v1/login', ALICE);
  assert.equal(await browser.user(), 'alice');
  assert.equal((await copy.request('GET', '/session')).status, 401);
  clock.advance(VERIFY_INTERVAL_MS);
  await stream.text();
});

for (const ending of ['a password that is changed back', 'a long time without verification'])
  test(`a PLAIN session ends after ${ending}`, async () => {
    const clock = new SimulatedClock();
    await using api = await startTestConsole(
      { secure: true, config: { 'sasl.enabled.mechanisms': 'SCRAM-SHA-512,SCRAM-SHA-256,PLAIN' } },
      { clock, login: { mechanisms: ['PLAIN'], failureDelayMs: 0 } },
    );
    await api.createUser('alice');
    const browser = new Browser(api.withHeaders({}));
    await browser.send('/api/v1/login', ALICE);
    const copy = api.withHeaders(browser.headers);
    clock.advance(MAX_UNVERIFIED_MS);
    assert.equal(await browser.user(), 'alice');
    if (ending === 'a long time without verification') clock.advance(MAX_UNVERIFIED_MS + 1);
    else {
      const credential = { user: 'alice', mechanism: 'SCRAM-SHA-256' } as const;
      await api.kafka.admin.users.set({ ...credential, password: 'new' });
      clock.advance(VERIFY_INTERVAL_MS);
      assert.equal(await browser.user(), 401);
      await api.kafka.admin.users.set({ ...credential, password: ALICE.password });
    }
    assert.equal((await copy.request('GET', '/session')).status, 401);
  });

for (const isStreaming of [false, true])
  test(`forgets a PLAIN password after the last logout${isStreaming ? ' and the last request' : ''}`, async () => {
    await using broker = await startBroker({
      secure: true,
      config: { 'sasl.enabled.mechanisms': 'SCRAM-SHA-512,SCRAM-SHA-256,PLAIN' },
    });
    const { sasl, ...connection } = broker.connection;
    const clock = new SimulatedClock();
    const authenticator = new Authenticator(connection, { mechanisms: ['PLAIN'] }, clock);
    await using _close = { [Symbol.asyncDispose]: () => authenticator.close() };
    const credentials = { scheme: 'basic', user: sasl!.username, password: sasl!.password } as const;
    let lease: UserLease | undefined;
    const app = new Hono().get('/:action', async (c) => {
      const { action } = c.req.param();
      if (action === 'login') await authenticator.logIn(c, credentials);
      else if (action === 'logout') await authenticator.logOut(c);
      else lease = await authenticator.authenticate(c);
      return c.body(null);
    });
    const openBrowser = () => new Browser({ fetch: async (url, init) => app.request(url, init) });
    const [first, second] = [openBrowser(), openBrowser()];
    for (const browser of [first, second]) await browser.send('/login');
    await first.send('/use');
    if (!isStreaming) lease!.release();
    await first.send('/logout');
    assert.equal(lease!.closed.aborted, false);
    await second.send('/logout');
    if (isStreaming) {
      assert.equal(lease!.closed.aborted, false);
      lease!.release();
      clock.advance(VERIFY_INTERVAL_MS);
    }
    assert.equal(lease!.closed.aborted, true);
  });

for (const ending of ['a password change', 'the deletion of the user', 'a logout', '12 hours'])
  test(`a session, its copies and its streams end after ${ending}`, async () => {
    await using started = await startWithPassword();
    const { api, clock, browser } = started;
    const credential = { user: 'alice', mechanism: 'SCRAM-SHA-256' } as const;
    const copy = api.withHeaders(browser.headers);
    const stream = await openStream(api, browser);
    if (ending === 'a logout') await browser.send('/api/v1/logout', {});
    else if (ending === 'a password change')
      await api.kafka.admin.users.set({ ...credential, password: 'new' });
    else if (ending === '12 hours') clock.advance(SESSION_LIFETIME_MS);
    else await api.kafka.admin.users.delete(credential);
    clock.advance(VERIFY_INTERVAL_MS);
    assert.equal(await browser.user(), 401);
    assert.equal((await copy.request('GET', '/session')).status, 401);
    await stream.text();
  });

test('rejects even a correct password while too many attempts from the address are delayed', async () => {
  const clock = new SimulatedClock();
  await using api = await startTestConsole({ secure: true }, { clock, login: LOGIN });
  assert.equal((await api.request('GET', '/session')).status, 200);
  const attacker = api.withHeaders(basicAuthorization('admin', 'guess'));
  const guesses = Array.from({ length: 33 }, () => attacker.request('GET', '/session'));
  assert.equal((await Promise.race(guesses)).status, 429);
  assert.equal((await api.request('GET', '/session')).status, 429);
  await waitUntil(async () => {
    clock.advance(1000);
    return (await api.request('GET', '/session')).status === 200;
  });
  assert.equal((await guesses[0]!).status, 401);
});

test('logs in with OIDC, refreshes the token once, and ends when the provider revokes the grant', async () => {
  await using provider = await startTestProvider(ORIGIN);
  const clock = new SimulatedClock();
  await using api = await startTestConsole(
    { secure: true, config: provider.brokerConfig },
    { clock, login: { ...LOGIN, oidc: provider.client } },
  );
  const browser = new Browser(api.withHeaders({}));
  const start = (next: string) => `/api/v1/login/oidc?next=${encodeURIComponent(next)}`;
  assert.equal(await browser.follow(start('/topics?q=a')), '/topics?q=a');
  assert.equal(await browser.user(), 'carol');
  assert.equal((await browser.send('/api/v1/topics', { name: 'orders' })).status, 403);

  clock.advance(TOKEN_LIFETIME_SECONDS * 1000);
  assert.deepEqual(await Promise.all([browser.user(), browser.user()]), ['carol', 'carol']);
  assert.equal(await browser.user(), 'carol');
  assert.equal(provider.refreshes, 1);
  await provider.revoke();
  clock.advance(TOKEN_LIFETIME_SECONDS * 1000);
  assert.equal(await browser.user(), 401);

  // An attacker's callback URL must not log the victim in as the attacker.
  const callback = await new Browser(api.withHeaders({})).follow(start('/'), /\/callback\?/);
  await browser.send(start('/'));
  assert.equal(await browser.follow(callback), '/?loginError=expired');
  assert.equal(await browser.user(), 401);

  const slow = new Browser(api.withHeaders({}));
  const lateCallback = await slow.follow(start('/'), /\/callback\?/);
  clock.advance(15 * 60_000);
  assert.equal(await slow.follow(lateCallback), '/?loginError=expired');

  for (const hostile of ['//evil.example/a', '/\\evil.example', '/.//evil.example'])
    assert.match(await new Browser(api.withHeaders({})).follow(start(hostile)), /^\/(?![/\\])/);
});
