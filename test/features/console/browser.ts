// Drives the console in Chromium, and checks each screen that a walk reaches.
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { TimeoutError, waitUntil } from '@moldau/runtime/test-support';
import { type Browser, chromium, type Page } from 'playwright-core';
import { installDebianPackages } from '../../harness/missing-tool.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';

const AXE = readFileSync(fileURLToPath(import.meta.resolve('axe-core/axe.min.js')), 'utf8');
/** Only serious violations fail a check, so the other rules need not run. */
const DISABLE_LESSER_RULES = `axe.configure({ rules: axe._audit.rules
  .filter(({ impact }) => impact === 'minor' || impact === 'moderate')
  .map(({ id }) => ({ id, enabled: false })) })`;
/** The headless shell is preferred, because a full browser also renders its own window for each tab. */
const BROWSERS = ['chromium-headless-shell', 'chromium', 'google-chrome'];
const DESKTOP = { width: 1360, height: 860 };
const PHONE = { width: 390, height: 800 };

/**
 * Launches the Chromium that the CHROMIUM variable names, or the one on the PATH. Installs it if necessary.
 *
 * @throws MissingToolError
 */
export async function launchBrowser(...args: string[]): Promise<Browser> {
  const executablePath = await installChromium();
  return chromium.launch({
    executablePath,
    timeout: DEFAULT_TIMEOUT_MS,
    // A page is closed before the optimizing compilers pay off.
    args: ['--disable-gpu', '--disable-quic', '--js-flags=--no-turbofan --no-maglev', ...args],
  });
}

interface TabOptions {
  readonly url: string;
  readonly locale?: 'en' | 'ko';
  /** The directory for screenshots. Without it, none are taken. */
  readonly screenshots?: string | undefined;
}

/** One browser tab with its own cookies and storage. */
export class ConsoleTab implements AsyncDisposable {
  readonly page: Page;
  readonly #options: TabOptions;
  /** The errors that the page has reported. */
  readonly problems: string[] = [];
  /** The names of the screens that have passed `check`. */
  readonly checked = new Set<string>();

  static async open(browser: Browser, options: TabOptions): Promise<ConsoleTab> {
    const context = await browser.newContext({
      baseURL: options.url,
      viewport: DESKTOP,
      locale: options.locale ?? 'en',
      reducedMotion: 'reduce',
      ignoreHTTPSErrors: true,
    });
    context.setDefaultTimeout(DEFAULT_TIMEOUT_MS);
    return new ConsoleTab(await context.newPage(), options);
  }

  private constructor(page: Page, options: TabOptions) {
    this.page = page;
    this.#options = options;
    // Only a navigation is a mere timeout. An element that does not appear can be a wrong result.
    const goto = page.goto.bind(page);
    page.goto = (...args) =>
      goto(...args).catch((cause: Error) => {
        throw cause.name === 'TimeoutError' ? new TimeoutError(cause.message, { cause }) : cause;
      });
    page.on('pageerror', (error) => this.problems.push(`uncaught error: ${error.message}`));
    page.on('console', (message) => {
      // Chromium logs each error response, and walks provoke those on purpose.
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
        this.problems.push(`console error: ${message.text()}`);
    });
    page.on('dialog', (dialog) => {
      this.problems.push(`injected script opened a dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
  }

  /**
   * Waits until the screen has loaded. Fails on a script error, a violation of the content security policy, a
   * serious accessibility violation, or a page that is wider than a phone. With screenshots enabled, also
   * checks the dark theme, and saves NAME-LOCALE-light.png, -dark.png and -phone.png.
   */
  async check(name: string, { accessibility = true } = {}): Promise<void> {
    const { page } = this;
    await page.locator('h1, [role="alert"]').first().waitFor();
    await page.locator('[aria-busy="true"]').first().waitFor({ state: 'detached' });
    if (accessibility) await this.#checkAccessibility(name, 'light');
    if (this.#options.screenshots !== undefined) {
      await page.emulateMedia({ colorScheme: 'dark' });
      await page.locator('html[data-mantine-color-scheme="dark"]').waitFor();
      await this.#checkAccessibility(name, 'dark');
      await page.emulateMedia({ colorScheme: 'light' });
    }
    await page.setViewportSize(PHONE);
    // Charts resize a moment after the window does.
    await this.#waitUntil(`${name} to fit a phone`, 'document.documentElement.scrollWidth <= innerWidth');
    await this.#saveScreenshot(name, 'phone');
    await page.setViewportSize(DESKTOP);
    assert.deepEqual(this.problems, [], name);
    this.checked.add(name);
  }

  /** Submits the open action dialog, and waits for it to close. A destructive action needs `confirmName`. */
  async submitDialog(confirmName?: string): Promise<void> {
    const dialog = this.page.getByRole('dialog');
    await dialog.locator('[data-cli]').waitFor();
    const submit = dialog.locator('button[type="submit"]');
    if (confirmName !== undefined) {
      assert.ok(await submit.isDisabled(), 'a destructive action must ask for the name');
      await dialog.locator('[data-confirm]').fill(confirmName);
    }
    await submit.click();
    await dialog.waitFor({ state: 'detached' });
  }

  async #checkAccessibility(name: string, variant: string): Promise<void> {
    const { page } = this;
    if ((await page.evaluate('typeof axe')) === 'undefined')
      await page.evaluate(`${AXE};${DISABLE_LESSER_RULES}`);
    // A color in the middle of a transition has the wrong contrast.
    await this.#waitUntil(
      'transitions to end',
      '!document.getAnimations().some((a) => a instanceof CSSTransition)',
    );
    await this.#saveScreenshot(name, variant);
    const violations = await page.evaluate<string[]>(`axe.run({ resultTypes: ['violations'] }).then(
      ({ violations }) => violations
        .map(({ id, nodes }) => id + ': ' + nodes[0].html + ' ' + nodes[0].failureSummary))`);
    assert.deepEqual(violations, [], `${name} (${variant}) has accessibility violations`);
  }

  /** The content security policy blocks Playwright's own `waitForFunction`. */
  async #waitUntil(what: string, expression: string): Promise<void> {
    await waitUntil(() => this.page.evaluate<boolean>(expression), {
      timeoutMs: DEFAULT_TIMEOUT_MS,
      intervalMs: 50,
      message: () => `timed out waiting for ${what}`,
    });
  }

  async #saveScreenshot(name: string, variant: string): Promise<void> {
    const { screenshots, locale = 'en' } = this.#options;
    if (screenshots === undefined) return;
    const fullPage = (await this.page.getByRole('dialog').count()) === 0;
    await this.page.screenshot({ path: join(screenshots, `${name}-${locale}-${variant}.png`), fullPage });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.page.context().close();
  }
}

/**
 * Returns the path of Chromium, after installing it if necessary.
 *
 * @throws MissingToolError
 */
export async function installChromium(): Promise<string> {
  if (findChromium() === undefined)
    await installDebianPackages('chromium', ['chromium-headless-shell', 'fonts-nanum']);
  return findChromium()!;
}

function findChromium(): string | undefined {
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  const candidates = BROWSERS.flatMap((name) => directories.map((directory) => join(directory, name)));
  return process.env['CHROMIUM'] ?? candidates.find((path) => existsSync(path));
}
