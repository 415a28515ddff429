import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { CLI } from '../../test-support/cli-file.ts';
import { type ProfileTls, writeProfiles } from './profile-store.ts';

test('shows every TLS field of a profile, or "yes" if TLS has no fields', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-profile-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const path = join(directory, 'profiles.json');
  const show = (tls: ProfileTls): string => {
    writeProfiles({ profiles: { prod: { brokers: ['a:9092'], tls } } }, path);
    return execFileSync(process.execPath, [CLI, 'profile', 'show', 'prod'], {
      encoding: 'utf8',
      env: { ...process.env, MOLDAU_CONFIG: path },
    });
  };
  assert.match(show({ ca: '/ca.pem', insecure: true }), /tls\W+ca \/ca\.pem, insecure true/);
  assert.match(show({}), /tls\W+yes/);
});
