// The interface of a walk: a browser test of one section of the console.
import type { Kafka } from '@moldau/client';
import type { ConsoleTab } from './browser.ts';

export type TargetName = 'local' | 'cluster' | 'kafka';

export interface WalkContext {
  readonly target: TargetName;
  /** False if a cluster must run on PostgreSQL alone. */
  readonly bucket: boolean;
  /** The cluster's bootstrap servers. The cluster has the topics, groups and traffic of shop-load.ts. */
  readonly brokers: readonly string[];
  /** A client, to arrange state and to verify what an action did. */
  readonly kafka: Kafka;
  /** An English tab on the target's console. */
  readonly tab: ConsoleTab;
  /** Opens another tab, in Korean or on a console that the walk has started. */
  readonly openTab: (options: {
    readonly url?: string;
    readonly locale?: 'en' | 'ko';
  }) => Promise<ConsoleTab>;
}

/** The default export of each module in walks/. */
export interface Walk {
  /** The targets on which the walk runs. Default: all. */
  readonly targets?: readonly TargetName[];
  /** The URLs that are also checked in Korean after the walk, by screenshot name. */
  readonly screens: Readonly<Record<string, string>>;
  /** Visits every view of the section and performs every action. It must not change the shop's resources. */
  run(context: WalkContext): Promise<void>;
}
