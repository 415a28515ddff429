const ISO_DURATION =
  /^([-+]?)P(?:([-+]?\d+)D)?(?:T(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+(?:[.,]\d*)?)S)?)?$/i;

/**
 * Parses an ISO 8601 duration as Java does (PnDTnHnMn.nS, with optional signs) and returns milliseconds.
 * Returns 0 for invalid text, which config validation has already excluded.
 */
export function parseIsoDurationMs(text: string): number {
  const [, sign, days = '0', hours = '0', minutes = '0', seconds = '0'] = ISO_DURATION.exec(text) ?? [];
  const total =
    ((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(seconds.replace(',', '.'));
  return Math.round(total * 1000) * (sign === '-' ? -1 : 1);
}
