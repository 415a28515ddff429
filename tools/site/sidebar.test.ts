import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildSidebar } from './sidebar.ts';
import type { Page } from './site-files.ts';

const page = (source: string, title: string, links: string[] = []): Page => ({
  source,
  path: source.replace('docs/', '').replace('README', 'index'),
  markdown: `# ${title}\n`,
  links,
});

test('orders pages as the index links to them, and appends pages without a link', () => {
  const sidebar = buildSidebar([
    page('docs/README.md', 'Home', ['docs/how-to/z.md', 'DESIGN.md']),
    page('docs/how-to/a.md', 'New `<page>`'),
    page('docs/how-to/z.md', 'Linked'),
    page('DESIGN.md', 'Design'),
  ]);
  const howTo = [
    { text: 'Linked', link: '/how-to/z' },
    { text: 'New &lt;page>', link: '/how-to/a' },
  ];
  assert.deepEqual(sidebar, [
    { text: 'Home', link: '/' },
    { text: 'How to', collapsed: true, items: howTo },
    { text: 'Project', collapsed: true, items: [{ text: 'Design', link: '/DESIGN' }] },
  ]);
});
