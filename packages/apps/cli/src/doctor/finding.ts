// The result of one `moldau doctor` check.

export type CheckStatus = 'ok' | 'warning' | 'failure' | 'skipped';

export interface Finding {
  /** What was checked, such as `DNS of kafka.example`. */
  readonly check: string;
  readonly verdict: CheckStatus;
  /** What was observed. */
  readonly detail: string;
  /** What the user should do. Set for warnings and failures. */
  readonly advice?: string;
}

export const ok = (check: string, detail: string): Finding => ({ check, verdict: 'ok', detail });
export const warning = (check: string, detail: string, advice: string): Finding => ({
  check,
  verdict: 'warning',
  detail,
  advice,
});
export const failure = (check: string, detail: string, advice: string): Finding => ({
  check,
  verdict: 'failure',
  detail,
  advice,
});
export const skipped = (check: string, detail: string): Finding => ({ check, verdict: 'skipped', detail });
