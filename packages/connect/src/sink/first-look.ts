import { RetriableError } from '../connector.ts';
import { errorMessage, asSentence } from './patience.ts';

/**
 * Probes a destination when a sink starts, so that a wrong address or wrong credentials are reported
 * immediately. A RetriableError is only logged, because the first write retries. Other errors are thrown.
 */
export async function probeDestination(
  probe: () => Promise<unknown>,
  log: (message: string) => void,
): Promise<void> {
  try {
    await probe();
  } catch (error) {
    if (!(error instanceof RetriableError)) throw error;
    log(`${asSentence(errorMessage(error))} Waiting for it to become available.`);
  }
}
