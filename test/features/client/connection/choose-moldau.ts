// Makes the security tests start Moldau. Import it before the tests.
import { selectedBroker } from './secured-broker.ts';
import { startSecuredMoldau } from './secured-moldau.ts';

selectedBroker.start = startSecuredMoldau;
