import { selectedBroker } from './secured-broker.ts';
import { startSecuredMoldau } from './secured-moldau.ts';

selectedBroker.start = startSecuredMoldau;
