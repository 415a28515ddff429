/** Resolves when `promise` resolves or the signal aborts. Aborting does not cancel the underlying work. */
export function untilEnd(wait: Promise<void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      signal.removeEventListener('abort', end);
      resolve();
    };
    signal.addEventListener('abort', end);
    if (signal.aborted) end();
    void wait.then(end);
  });
}
