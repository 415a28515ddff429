// Collects findings. Those with the same kind, API and location share one line, which lists the affected
// versions and shows the worst case.

export interface Finding {
  /** For example `superlinear cost` or `event loop stall`. */
  readonly kind: string;
  /** Kafka's name of the API, or a placeholder if the attack targets no particular API. */
  readonly api: string;
  readonly version?: number;
  /** The array or field, and its content. */
  readonly where: string;
  /** The size of the attack, if `detail` does not include it. */
  readonly amount?: string;
  /** Severity, used to pick the worst finding of a line. */
  readonly size?: number;
  readonly detail: string;
}

/**
 * Kinds that depend on measurements, which a busy machine can distort. The other kinds need no confirmation.
 */
const MEASURED: ReadonlySet<string> = new Set([
  'superlinear cost',
  'event loop stall',
  'control client stalled',
  'memory',
  'no response',
  'leaked file descriptors',
]);

export class Findings {
  readonly #all = new Map<string, { worst: Finding; readonly versions: Set<number>; times: number }>();
  readonly #unconfirmed: string[] = [];
  #suspected: Finding[] | undefined;

  /** Runs `action` and returns its measured findings instead of recording them. */
  async suspected(action: () => Promise<void>): Promise<readonly Finding[]> {
    const found: Finding[] = [];
    this.#suspected = found;
    try {
      await action();
    } finally {
      this.#suspected = undefined;
    }
    return found;
  }

  add(finding: Finding): void {
    if (this.#suspected !== undefined && MEASURED.has(finding.kind)) {
      process.stdout.write(`  suspected ${formatFinding(finding)}\n`);
      this.#suspected.push(finding);
      return;
    }
    const key = [finding.kind, finding.api, finding.where].join('|');
    const known = this.#all.get(key);
    if (known === undefined) {
      const versions = new Set(finding.version === undefined ? [] : [finding.version]);
      this.#all.set(key, { worst: finding, versions, times: 1 });
      process.stdout.write(`  FOUND ${formatFinding(finding)}\n`);
      return;
    }
    known.times++;
    if (finding.version !== undefined) known.versions.add(finding.version);
    if ((finding.size ?? 0) > (known.worst.size ?? 0)) known.worst = finding;
  }

  /** Records a finding that did not recur. It is printed but does not fail the run. */
  addUnconfirmed(finding: Finding): void {
    this.#unconfirmed.push(formatFinding(finding));
  }

  get unconfirmed(): readonly string[] {
    return this.#unconfirmed;
  }

  get size(): number {
    return this.#all.size;
  }

  lines(): string[] {
    return Array.from(this.#all.values(), ({ worst, versions, times }) =>
      times === 1
        ? formatFinding(worst, versions)
        : `${formatFinding(worst, versions)} (the worst of ${times})`,
    ).sort();
  }
}

function formatFinding(
  { kind, api, version, where, amount, detail }: Finding,
  versions: ReadonlySet<number> = new Set(version === undefined ? [] : [version]),
): string {
  const named = versions.size === 0 ? '' : ` ${formatRanges([...versions])}`;
  return `${kind}: ${api}${named}, ${where}: ${amount === undefined ? '' : `${amount}: `}${detail}`;
}

/** Formats versions as ranges, such as `v2-4 v7`. */
function formatRanges(versions: readonly number[]): string {
  const parts: { from: number; to: number }[] = [];
  for (const version of versions.toSorted((a, b) => a - b)) {
    const last = parts.at(-1);
    if (last !== undefined && last.to === version - 1) last.to = version;
    else parts.push({ from: version, to: version });
  }
  return parts.map(({ from, to }) => (from === to ? `v${from}` : `v${from}-${to}`)).join(' ');
}
