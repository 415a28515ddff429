// Polls an assertion, for example until a metadata change has reached all brokers.

/** The timeout is generous because only failing tests reach it. */
const PATIENCE = 20_000;

/** Retries `check` until it succeeds. After the timeout, throws its last error. */
export async function eventually(check: () => Promise<void>): Promise<void> {
  const end = performance.now() + PATIENCE;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > end) throw error;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
}
