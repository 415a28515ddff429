// The watermarks of a stream processing application.
import { startHeldApplication } from '../../../harness/held-application.ts';
import type { Walk } from '../walk.ts';

export default {
  screens: { watermarks: '/groups/unpaid/watermarks' },
  async run({ tab, kafka }) {
    const { page } = tab;
    await using held = await startHeldApplication(kafka, 'unpaid');
    await page.goto('/groups/unpaid');
    await page.getByRole('tab', { name: 'Watermarks' }).click();
    const rows = page.getByRole('table', { name: 'Watermarks' }).getByRole('row');
    await rows.filter({ hasText: 'unpaid-orders-0' }).getByText(held.heldBy).waitFor();
    await tab.check('watermarks');
  },
} satisfies Walk;
