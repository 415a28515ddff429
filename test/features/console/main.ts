// Walks every view and action of the console in Chromium, against a live cluster under load.
import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { connect } from '@moldau/client';
import type { Browser } from 'playwright-core';
import { BUCKET_FLAG, usesBucket } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { ConsoleTab, launchBrowser } from './browser.ts';
import { startShopLoad } from './shop-load.ts';
import { startTarget } from './targets.ts';
import type { TargetName, Walk, WalkContext } from './walk.ts';

const WALKS = readdirSync(join(import.meta.dirname, 'walks')).map((file) => basename(file, '.ts'));

const suite = new Suite('console', {
  on: flag.choices('the clusters', ['local', 'cluster', 'kafka'], ['local']),
  ...BUCKET_FLAG,
  only: flag.choices('the walks', WALKS),
  short: flag.boolean('checks the accessibility of each screen in only one language'),
  screenshots: flag.text('saves screenshots in this directory', 'DIR'),
  serve: flag.boolean('only keeps the cluster and its load running, and prints the URL'),
});
const bucket = usesBucket(suite);
const { flags } = suite;
if (flags.short && flags.screenshots !== undefined)
  suite.rejectFlags('--screenshots needs the full form. Omit --short.');

async function walkTarget(browser: Browser, target: TargetName): Promise<void> {
  await using cluster = await startTarget(target, bucket);
  const { brokers, url } = cluster;
  await using _load = await startShopLoad(brokers);
  await using kafka = connect({ brokers });
  const { screenshots } = flags;
  const openTab: WalkContext['openTab'] = (options) =>
    ConsoleTab.open(browser, { url, screenshots, ...options });
  await using korean = await openTab({ locale: 'ko' });
  for (const name of flags.only) {
    const walk = ((await import(`./walks/${name}.ts`)) as { default: Walk }).default;
    if (walk.targets?.includes(target) === false) continue;
    const run = async (): Promise<void> => {
      await using tab = await openTab({});
      try {
        await walk.run({ target, bucket, brokers, kafka, tab, openTab });
        for (const [screen, path] of Object.entries(target === 'local' ? walk.screens : {})) {
          await korean.page.goto(path);
          await korean.check(screen, { accessibility: !flags.short || !tab.checked.has(screen) });
        }
        // An open screen would keep polling.
        await korean.page.goto('about:blank');
      } catch (error) {
        const text = [...tab.problems, await tab.page.locator('body').innerText().catch(String)].join('\n');
        print(`Page text at ${tab.page.url()}:\n${text.slice(0, 1500)}`);
        throw error;
      }
    };
    await suite.test(`${name} on ${target}`, run, { on: target, only: name });
  }
}

await suite.run(async () => {
  if (flags.serve) {
    const { brokers, url } = suite.cleanup.use(await startTarget(flags.on[0]!, bucket));
    suite.cleanup.use(await startShopLoad(brokers));
    print(`Console: ${url}\nBrokers: ${brokers.join()}`);
    await new Promise(() => {});
  }
  await using browser = await launchBrowser();
  for (const target of flags.on) await walkTarget(browser, target);
});
