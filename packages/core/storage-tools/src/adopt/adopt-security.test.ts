import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges, emptyImage } from '@moldau/broker/metadata';
import type { AccessControlEntryRecord } from '@moldau/protocol/messages/metadata/access-control-entry-record';
import { Authorizer } from '@moldau/protocol/acls';
import { buildBatch } from '@moldau/protocol/records';
import { readMetadataRecord, writeMetadataRecord } from '@moldau/protocol/records/metadata';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { assertAdoptRejected, DATA, readAdoptedImage, runAdopt } from '../../test-support/adoptions.ts';
import { KafkaLogDirBuilder } from '../../test-support/kafka-log-dir.ts';
import { KafkaSecurity, planSecurity } from './adopt-security.ts';

const DENY = 2;
const aclId = (id: number): Uint8Array => new Uint8Array(16).fill(id);
const READ_ORDERS = {
  resourceType: 2,
  resourceName: 'orders',
  patternType: 3,
  principal: 'User:alice',
  host: '*',
  operation: 3,
  permissionType: 3,
};

const acl = (id: number, overrides: Partial<AccessControlEntryRecord> = {}): Uint8Array =>
  writeMetadataRecord('AccessControlEntryRecord', { id: aclId(id), ...READ_ORDERS, ...overrides });

const credential = (name: string, mechanism: number, salt = 'salt'): Uint8Array =>
  writeMetadataRecord('UserScramCredentialRecord', {
    name,
    mechanism,
    iterations: 4096,
    salt: Buffer.from(salt),
    storedKey: Buffer.from('stored'),
    serverKey: Buffer.from('server'),
  });

/** @param value undefined removes the quota */
const quota = (entity: Record<string, string | null>, key: string, value?: number): Uint8Array =>
  writeMetadataRecord('ClientQuotaRecord', {
    entity: Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName })),
    key,
    value: value ?? 0,
    remove: value === undefined,
  });

async function writeKafka(records: Uint8Array[], snapshot: Uint8Array[] = []): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  const kafka = new KafkaLogDirBuilder(disk);
  for (const record of records) kafka.record(record);
  kafka.topic('orders');
  if (snapshot.length > 0) {
    const batch = buildBatch({ records: snapshot.map((value) => ({ timestamp: 1, value })) });
    kafka.file(`__cluster_metadata-0/${'0'.repeat(20)}-${'0'.repeat(10)}.checkpoint`, batch);
  }
  await kafka.write();
  return disk;
}

function replay(...records: Uint8Array[]): KafkaSecurity {
  const security = new KafkaSecurity();
  for (const record of records) security.apply(readMetadataRecord(record));
  return security;
}

describe('adopting ACLs, SCRAM users and quotas', () => {
  it('applies the changes and removals of the log to the snapshot', async () => {
    const snapshot = [
      acl(1),
      acl(2, { principal: 'User:bob' }),
      credential('alice', 1),
      credential('alice', 2),
      quota({ user: 'alice', 'client-id': null }, 'producer_byte_rate', 1000),
      quota({ user: 'bob' }, 'producer_byte_rate', 5),
    ];
    const log = [
      writeMetadataRecord('RemoveAccessControlEntryRecord', { id: aclId(2) }),
      writeMetadataRecord('RemoveUserScramCredentialRecord', { name: 'alice', mechanism: 1 }),
      credential('alice', 2, 'new'),
      quota({ 'client-id': null, user: 'alice' }, 'request_percentage', 12.5),
      quota({ user: 'bob' }, 'producer_byte_rate'),
    ];
    const disk = await writeKafka(log, snapshot);
    const report = await runAdopt(disk);
    assert.deepEqual(report.security, { acls: 1, users: 1, quotas: 1 });
    assert.match(report.notices.join('\n'), /needs an authorizer .* authorizer\.class\.name=/);
    const { acls, protections, scramCredentials, clientQuotas } = await readAdoptedImage(disk);
    assert.deepEqual(protections, ['acls']);
    assert.deepEqual([...acls.values()], [READ_ORDERS]);
    assert.deepEqual(
      [...scramCredentials.values()].map((it) => [it.mechanism, it.salt, it.storedKey, it.serverKey]),
      [[2, btoa('new'), btoa('stored'), btoa('server')]],
    );
    assert.deepEqual(
      [...clientQuotas.values()].map(({ entity, values }) => [entity, Object.fromEntries(values)]),
      [
        [
          { user: 'alice', 'client-id': null },
          { producer_byte_rate: 1000, request_percentage: 12.5 },
        ],
      ],
    );
  });

  it('reports the counts in a dry run', async () => {
    const disk = await writeKafka([acl(1), credential('alice', 1), credential('alice', 2)]);
    assert.deepEqual((await runAdopt(disk, { dryRun: true })).security, { acls: 1, users: 1, quotas: 0 });
    assert.equal(await disk.exists(DATA), false);
  });

  it('rejects an ACL that Moldau cannot enforce, unless security is skipped', async () => {
    for (const overrides of [{ host: '10.0.0.0/33', permissionType: DENY }, { operation: 99 }]) {
      const disk = await writeKafka([acl(1, overrides), credential('alice', 1)]);
      await assertAdoptRejected(disk, 'UNSUPPORTED', /ACL for User:alice on "orders".*--without-security/);
      const { notices } = await runAdopt(disk, { withoutSecurity: true });
      assert.match(notices.join('\n'), /Not adopted: 1 ACLs, 1 SCRAM credentials and 0 quota entities/);
      const image = await readAdoptedImage(disk);
      assert.equal(image.acls.size + image.scramCredentials.size, 0);
    }
  });

  it('keeps the users and quotas that the data directory already has', () => {
    const existing = replay(credential('alice', 1), quota({ user: null }, 'producer_byte_rate', 1));
    const image = applyChanges(emptyImage(), planSecurity(existing, emptyImage()).changes);
    const kafka = replay(credential('alice', 2), quota({ user: null }, 'producer_byte_rate', 2));
    const { changes, notices } = planSecurity(kafka, image);
    assert.deepEqual(changes, []);
    assert.match(notices.join('\n'), /"alice" is skipped.*\n.*user=<default> are skipped/);
  });

  it('adopts an ACL that denies an address range', () => {
    const kafka = replay(acl(1, { host: '10.0.0.0/8', permissionType: DENY }));
    assert.equal(planSecurity(kafka, emptyImage()).counts.acls, 1);
  });

  it('reports a quota for a host name and a user named admin', () => {
    const kafka = replay(credential('admin', 1), quota({ ip: 'db.example' }, 'connection_creation_rate', 1));
    const notices = planSecurity(kafka, emptyImage()).notices.join('\n');
    assert.match(notices, /security\/admin\.password/);
    assert.match(notices, /ip="db\.example" are skipped/);
  });
});

it("an adopted DENY for an IPv6 host in Java's notation matches the client's address", () => {
  const kafka = replay(acl(1, { host: '2001:db8:0:0:0:0:0:1', permissionType: DENY }));
  const { acls } = applyChanges(emptyImage(), planSecurity(kafka, emptyImage()).changes);
  const denial = acls.values().next().value!;
  const { reason } = new Authorizer({ acls, superUsers: new Set(), allowEveryoneIfNoAclFound: true }).decide(
    { principal: denial.principal, host: '2001:db8::1' },
    denial.operation,
    denial.resourceType,
    denial.resourceName,
  );
  assert.equal(reason, denial);
});
