// Users, ACLs, the access check and the audit log. The targets have no authorizer, so most of the walk uses
// a broker of its own.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { configFlags } from '../../../harness/serve-command.ts';
import type { Walk, WalkContext } from '../walk.ts';

const HOSTILE = '<img src=x onerror=alert(1)>/%';
const PASSWORD = 'correct-horse';

const BROKER_CONFIGS = configFlags([
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
  'moldau.console.niceness=0',
]);

async function walkUsers({ tab, kafka }: WalkContext): Promise<void> {
  const { page } = tab;
  const submitPassword = async (password: string): Promise<void> => {
    await page.getByLabel('Password', { exact: true }).fill(password);
    await page.getByLabel('Repeat the password').fill(password);
    assert.ok(!(await page.locator('[data-cli]').innerText()).includes(password));
    await tab.submitDialog();
  };
  await page.goto('/security');
  await page.getByRole('button', { name: 'Create user' }).click();
  await page.getByLabel('Name', { exact: true }).fill(HOSTILE);
  await submitPassword(PASSWORD);
  const row = page.getByRole('row').filter({ hasText: HOSTILE });
  await row.waitFor();
  assert.equal((await kafka.admin.users.describe(HOSTILE)).credentials[0]!.mechanism, 'SCRAM-SHA-512');
  await tab.check('users');
  await row.getByRole('button', { name: 'Change password' }).click();
  await submitPassword(`${PASSWORD}-2`);
  await row.getByRole('button', { name: 'Delete' }).click();
  await tab.submitDialog(HOSTILE);
  await row.waitFor({ state: 'detached' });
  await page.getByRole('tab', { name: 'ACLs' }).click();
  await page.getByText('This cluster has no authorizer').waitFor();
  await tab.check('no-authorizer');
}

async function walkAcls(context: WalkContext): Promise<void> {
  using data = mkdtempDisposableSync(join(tmpdir(), 'moldau-console-'));
  const http = `127.0.0.1:${await freePort()}`;
  const broker = new BrokerProcess(data.path, 0, ['--http', http, ...BROKER_CONFIGS]);
  await using _stop = { [Symbol.asyncDispose]: () => broker.kill() };
  await broker.start();
  await using kafka = connect({ brokers: [broker.bootstrap] });
  await using tab = await context.openTab({ url: `http://${http}` });
  const { page } = tab;
  const dialog = page.getByRole('dialog');
  const listAcls = async (): Promise<string[]> =>
    (await kafka.admin.acls.list())
      .map((acl) => [acl.principal, acl.permission, acl.operation, acl.pattern, acl.resourceName].join(' '))
      .sort();

  await page.goto('/security/acls');
  await page.getByRole('button', { name: 'Add ACLs' }).click();
  await dialog.getByText('Consumer', { exact: true }).click();
  await dialog.getByLabel('Principal').fill('billing');
  await dialog.getByLabel('Topic').fill('orders*');
  await dialog.getByLabel('Group', { exact: true }).fill(HOSTILE);
  await tab.check('acl-form');
  await tab.submitDialog();
  await page.getByRole('button', { name: 'Add ACLs' }).click();
  await dialog.getByText('Custom', { exact: true }).click();
  await dialog.getByLabel('Principal').fill('*');
  await dialog.getByLabel('Permission').selectOption('deny');
  await dialog.getByLabel('Resource name').fill('*');
  await dialog.getByLabel('delete').check();
  await tab.submitDialog();
  const remaining = ['User:* deny delete literal *', 'User:billing allow read prefixed orders'];
  assert.deepEqual(await listAcls(), remaining.toSpliced(1, 0, `User:billing allow read literal ${HOSTILE}`));
  await page.getByRole('row').filter({ hasText: 'Deny' }).waitFor();
  await tab.check('acls');
  await page.getByLabel('Resource type').selectOption('group');
  await page.getByRole('row').filter({ hasText: 'Deny' }).waitFor({ state: 'detached' });
  await page.getByRole('button', { name: 'Remove' }).click();
  await tab.submitDialog(HOSTILE);
  assert.deepEqual(await listAcls(), remaining);

  await page.getByRole('tab', { name: 'Check access' }).click();
  await page.getByLabel('User', { exact: true }).fill('billing');
  await page.getByLabel('Resource name').fill('orders-eu');
  await page.getByText('An ACL allows User:billing read on topic orders*', { exact: true }).waitFor();
  await page.getByText('An ACL denies User:* delete on topic *').waitFor();
  await tab.check('access-check');
  await using korean = await context.openTab({ url: `http://${http}`, locale: 'ko' });
  await korean.page.goto(page.url());
  await korean.page.getByText('허용됨').first().waitFor();
  await korean.check('access-check');

  await page.getByRole('tab', { name: 'Audit log' }).click();
  await page.getByRole('row').filter({ hasText: 'acl.remove' }).filter({ hasText: HOSTILE }).waitFor();
  await tab.check('audit');
  await page.getByRole('searchbox').fill('acl.add');
  await page.getByText('acl.remove').waitFor({ state: 'detached' });
}

export default {
  screens: { users: '/security' },
  async run(context) {
    await walkUsers(context);
    if (context.target === 'local') await walkAcls(context);
  },
} satisfies Walk;
