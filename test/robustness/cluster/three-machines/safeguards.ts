// Checks that the recipe's services reject a client that lacks the cluster's secrets, and that the brokers'
// role has no privileges beyond its database.
import assert from 'node:assert/strict';
import type { Machines } from './machines.ts';

const CURL = 'curl -sS --http1.1 -m 60 --cacert /etc/moldau-cluster/cluster.pem';
const WITH_KEY = '--cert /root/cluster/cluster.pem --key /root/cluster/cluster.key';
const URLS = ['https://host-2:2380/version', 'https://localhost:2379/version', 'https://host-2:8008/cluster'];
const PRIVILEGES = `select rolsuper or rolcreatedb or rolcreaterole or rolreplication or rolbypassrls
  from pg_roles where rolname = 'moldau'`;

export async function checkSafeguards(machines: Machines): Promise<void> {
  const host = machines.hosts[0]!;
  for (const url of URLS) {
    await host.sh(`${CURL} --fail ${WITH_KEY} ${url}`);
    assert.equal(await host.sh(`${CURL} ${url} || echo rejected`), 'rejected\n', url);
  }
  const connect = (parameters: string): Promise<string> =>
    host.sh(
      `psql -wXAtc 'select 1' "host=host-2 user=moldau password=$MOLDAU_PASSWORD ${parameters}" 2>&1 || true`,
    );
  assert.equal(await connect(''), '1\n');
  assert.match(await connect('password=wrong'), /password authentication failed/);
  for (const parameters of ['sslmode=disable', 'dbname=postgres', 'user=postgres'])
    assert.match(await connect(parameters), /no pg_hba.conf entry/);
  assert.equal(await machines.query(host, PRIVILEGES), 'f');
}
