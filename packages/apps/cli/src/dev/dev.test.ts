// Tier: ci, because it starts a broker, a worker and the CLI as processes.
// Runs `moldau dev` in a project as it could come from a cloned repository.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { ProgramProcess } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory } from '../../test-support/serve-process.ts';

const SCHEMA = JSON.stringify({ type: 'record', name: 'Click', fields: [] });
/** An ErrorResponse of PostgreSQL. */
const WRONG_PASSWORD = 'E\0\0\0\x1bSFATAL\0C28P01\0Mdenied\0\0';

test('a hostile project in moldau dev', async (t) => {
  let connections = 0;
  await using database = createServer((socket) => {
    connections++;
    socket.on('error', () => {}).once('data', () => socket.end(WRONG_PASSWORD));
  });
  await once(database.listen(0, '127.0.0.1'), 'listening');
  const source = (password: string) => ({
    'connector.class': 'postgres-source',
    'connection.url': `postgres://cdc@127.0.0.1:${(database.address() as AddressInfo).port}/shop?sslmode=disable`,
    'connection.password': password,
    'topic.prefix': 'shop',
  });

  const home = createTempDirectory(t);
  const project = join(home, 'project');
  mkdirSync(project);
  writeFileSync(join(home, 'key'), 'secret');
  writeFileSync(join(home, 'click.avsc'), SCHEMA);
  const save = (file: object): void => writeFileSync(join(project, 'moldau.yaml'), JSON.stringify(file));
  const hasTypes = (): boolean => existsSync(join(project, 'moldau-types'));

  let output = '';
  let applied = Promise.withResolvers<string>();
  save({ connectors: { shop: source('${file:../key}') } });
  const ports = ['--listen', '--http', '--collector'].flatMap((flag) => [flag, '127.0.0.1:0']);
  const dev = new ProgramProcess({
    name: 'moldau dev',
    command: [process.execPath, CLI, 'dev', ...ports],
    cwd: project,
    onErrorLine(line) {
      output += `${line}\n`;
      if (/^(?:Save|Ready\. Watching) moldau\.yaml/.test(line)) applied.resolve(output);
    },
    onFailure: (error) => applied.reject(error),
  });
  await using _dev = { [Symbol.asyncDispose]: async () => void (await dev.terminate()) };
  /** Resolves to what the command has printed about the file. */
  const apply = (file: object): Promise<string> => {
    output = '';
    applied = Promise.withResolvers();
    save(file);
    return applied.promise;
  };

  await t.test('asks about a file outside of the project', async () => {
    assert.match(await applied.promise, /risks for connector shop\. Cannot ask for confirmation/);
    assert.equal(connections, 0);
  });

  await t.test('uses no file outside of the project if the apply fails before it asks', async () => {
    // This class cannot be part of a URL, so the apply fails before it has a plan.
    const broken = { 'connector.class': '\ud800' };
    for (const file of [
      { connectors: { broken, shop: source('${file:../key}') } },
      { connectors: { broken, shop: source('$${directory:..:key}') } },
      { connectors: { broken }, schemas: { click: '../click.avsc' } },
    ]) {
      assert.match(await apply(file), /URI malformed/);
      assert.equal(connections, 0, JSON.stringify(file));
      assert.equal(hasTypes(), false, JSON.stringify(file));
    }
  });

  await t.test('generates the types if only a connector has failed', async () => {
    const file = {
      topics: { clicks: { schema: { type: 'AVRO', schema: SCHEMA } } },
      connectors: { shop: source('wrong') },
    };
    assert.match(await apply(file), /The connector shop has failed/);
    assert.equal(hasTypes(), true);
  });

  await t.test('resolves no placeholder in the list of slots that a reset drops', async () => {
    await dev.terminate();
    connections = 0;
    const slot = { connector: 'shop', slot: 'shop', config: source('${directory:..:key}') };
    writeFileSync(join(project, '.moldau/dev/slots.json'), JSON.stringify([slot]));
    const reset = promisify(execFile)(process.execPath, [CLI, 'dev', 'reset', '--yes'], { cwd: project });
    await assert.rejects(reset, /has a placeholder/);
    assert.equal(connections, 0);
  });
});
