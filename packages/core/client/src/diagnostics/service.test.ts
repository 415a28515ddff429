import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BaseService } from './service.ts';
import type { Status } from './status.ts';

class CountingService extends BaseService {
  releases = 0;

  override fail(cause: unknown): void {
    super.fail(cause);
  }

  protected currentStatus(): Status {
    return { state: 'running' };
  }

  protected async release(): Promise<void> {
    await Promise.resolve();
    this.releases += 1;
  }
}

test('releases a failed service once, and then rejects `stopped` with the first failure', async () => {
  const service = new CountingService();
  const error = new Error('first');
  service.fail(error);
  service.fail(new Error('second'));
  await assert.rejects(service.stopped, error);
  assert.equal(service.releases, 1);
  await service.close();
  assert.deepEqual([service.releases, service.status], [1, { state: 'failed', reason: 'first', error }]);
});

test('ignores a failure that closing has caused', async () => {
  const service = new CountingService();
  void service.close();
  service.fail(new Error('aborted'));
  await service.stopped;
  assert.equal(service.status.state, 'closed');
});
