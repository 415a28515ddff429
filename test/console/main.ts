// Walks every view and action of the console in Chromium, against a live cluster under load.
//
//   npm run suite -- console [--on local|cluster|kafka]... [--only WALK]... [--screenshots DIR]
//   npm run suite -- console --serve      keeps the cluster and its load running, and prints the URL
import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { inspect, parseArgs } from 'node:util';
import { connect } from '@moldau/client';
import type { Browser } from 'playwright-core';
import { ConsoleTab, launchBrowser } from './browser.ts';
import { startShopLoad } from './shop-load.ts';
import { startTarget } from './targets.ts';
import type { TargetName, Walk, WalkContext } from './walk.ts';

const WALKS = readdirSync(join(import.meta.dirname, 'walks')).map((file) => basename(file, '.ts'));

const { values: flags } = parseArgs({
  options: {
    on: { type: 'string', multiple: true, default: ['local'] },
    only: { type: 'string', multiple: true, default: WALKS },
    screenshots: { type: 'string' },
    serve: { type: 'boolean' },
  },
});

/** Returns the number of failed walks. */
async function walkTarget(browser: Browser, target: TargetName): Promise<number> {
  await using cluster = await startTarget(target);
  const { brokers, url } = cluster;
  await using _load = await startShopLoad(brokers);
  await using kafka = connect({ brokers });
  const { screenshots } = flags;
  const openTab: WalkContext['openTab'] = (options) =>
    ConsoleTab.open(browser, { url, screenshots, ...options });
  let failures = 0;
  for (const name of flags.only) {
    const walk = ((await import(`./walks/${name}.ts`)) as { default: Walk }).default;
    if (walk.targets?.includes(target) === false) continue;
    const started = performance.now();
    await using tab = await openTab({});
    try {
      await walk.run({ target, brokers, kafka, tab, openTab });
      await using korean = await openTab({ locale: 'ko' });
      for (const [screen, path] of Object.entries(target === 'local' ? walk.screens : {})) {
        await korean.page.goto(path);
        await korean.check(screen);
      }
      process.stdout.write(
        `ok     ${name} on ${target} (${Math.round((performance.now() - started) / 1000)} s)\n`,
      );
    } catch (error) {
      failures += 1;
      const text = [...tab.problems, await tab.page.locator('body').innerText()].join('\n');
      process.stdout.write(
        `FAILED ${name} on ${target} at ${tab.page.url()}\n${inspect(error)}\nPage text:\n${text.slice(0, 1500)}\n`,
      );
    }
  }
  return failures;
}

if (flags.serve === true) {
  const { brokers, url } = await startTarget(flags.on[0] as TargetName);
  await startShopLoad(brokers);
  process.stdout.write(`Console: ${url}\nBrokers: ${brokers.join()}\n`);
} else {
  await using browser = await launchBrowser();
  for (const target of flags.on)
    if ((await walkTarget(browser, target as TargetName)) > 0) process.exitCode = 1;
}
