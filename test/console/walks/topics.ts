// The topic list and the topic actions.
import assert from 'node:assert/strict';
import type { Walk } from '../walk.ts';

export default {
  screens: { topics: '/topics' },
  async run({ tab, kafka }) {
    const { page } = tab;
    await page.goto('/topics');
    await tab.check('topics');
    await page.getByRole('button', { name: 'Create topic' }).click();
    await page.getByRole('dialog').getByLabel('Name').fill('returns');
    await page.getByRole('dialog').getByLabel('Partitions').fill('4');
    await tab.check('topic-create');
    await tab.submitDialog();
    await page.getByRole('link', { name: 'returns' }).waitFor();
    assert.equal((await kafka.admin.topics.describe('returns')).partitions.length, 4);
  },
} satisfies Walk;
