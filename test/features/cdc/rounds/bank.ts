// Transfers between the accounts of two tables. The number of the last transfer determines every row, so a
// report shows by itself whether it is a state that the source had.
//
// Transfer n moves n units from the checking account n % 31 to the savings account n % 37. A third table has
// the latest transfers, so rows are also inserted and deleted.
import assert from 'node:assert/strict';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import type { Fixture } from '../fixture.ts';

const CHECKING_ACCOUNTS = 31;
const SAVINGS_ACCOUNTS = 37;
const KEPT_TRANSFERS = 10;
const OPENING_UNITS = 1_000_000;

const SCHEMA = `
  create table checking (id int primary key, balance bigint not null);
  create table savings (id int primary key, balance bigint not null);
  create table transfers (id int primary key, unit bigint not null);
  insert into checking select generate_series(0, ${CHECKING_ACCOUNTS - 1}), ${OPENING_UNITS};
  insert into savings select generate_series(0, ${SAVINGS_ACCOUNTS - 1}), ${OPENING_UNITS};
  insert into transfers select generate_series(${1 - KEPT_TRANSFERS}, 0), 1`;

/** The lock orders the transfers and the migrations. */
const TRANSFER = `select pg_advisory_xact_lock(1);
  with n as (insert into transfers select max(id) + 1, max(unit) from transfers returning id, id * unit as amount),
    a as (update checking c set balance = balance - amount from n where c.id = n.id % ${CHECKING_ACCOUNTS}),
    b as (update savings s set balance = balance + amount from n where s.id = n.id % ${SAVINGS_ACCOUNTS})
  delete from transfers t using n where t.id = n.id - ${KEPT_TRANSFERS}`;

/** Changes every balance, and streams none of them. */
export const SMALLER_UNIT = `select pg_advisory_xact_lock(1);
  alter table checking alter balance type numeric using balance * 10;
  alter table savings alter balance type numeric using balance * 10;
  update transfers set unit = unit * 10`;

export const REPORT = `select array(select balance::float8 from checking order by id) as checking,
  array(select balance::float8 from savings order by id) as savings,
  array(select array[id, unit::float8] from transfers order by id) as transfers`;

export interface Report {
  readonly checking: readonly number[];
  readonly savings: readonly number[];
  readonly transfers: readonly (readonly [id: number, unit: number])[];
}

export interface BankState {
  readonly transfer: number;
  readonly unit: number;
}

/** Creates the tables, and runs transfers until the function that it returns is called. */
export async function openBank(f: Fixture): Promise<() => Promise<void>> {
  await f.sql(SCHEMA);
  const client = await f.connect();
  const stopping = new AbortController();
  const run = async (): Promise<void> => {
    while (!stopping.signal.aborted) await client.query(TRANSFER).then(() => stimulusDelay(15));
  };
  const running = run();
  running.catch(() => {});
  const stop = (): Promise<void> => (stopping.abort(), running);
  f.cleanup.defer(stop);
  return stop;
}

/** Returns the state that the report shows, and throws if the source never had it. */
export function checkReport(report: Report): BankState {
  const [transfer, unit] = report.transfers.at(-1) ?? [0, 1];
  const listBalances = (accounts: number, sign: number): number[] =>
    Array.from({ length: accounts }, (_, id) => {
      const count = Math.floor((transfer - id) / accounts) + 1;
      return unit * (OPENING_UNITS + sign * (count * id + (accounts * count * (count - 1)) / 2));
    });
  const total = [...report.checking, ...report.savings].reduce((sum, balance) => sum + balance, 0);
  const expected = {
    total: unit * OPENING_UNITS * (CHECKING_ACCOUNTS + SAVINGS_ACCOUNTS),
    checking: listBalances(CHECKING_ACCOUNTS, -1),
    savings: listBalances(SAVINGS_ACCOUNTS, 1),
    transfers: Array.from({ length: KEPT_TRANSFERS }, (_, n) => [transfer - KEPT_TRANSFERS + n + 1, unit]),
  };
  assert.deepEqual({ total, ...report }, expected);
  return { transfer, unit };
}
