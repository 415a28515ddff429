// Polls an assertion, for example until a metadata change has reached all brokers.

/** The timeout is generous because only failing tests reach it. */
const TIMEOUT_MS = 20_000;

/** Retries `check` until it succeeds. After the timeout, throws its last error. */
export async function eventually(check: () => Promise<void>): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
}
