// Runs the ACL and delegation token tests of full-admin.isolated.ts against Moldau.
import { after, before } from 'node:test';
import { aclTests } from './full/acls.ts';
import { startMoldauWithAcls } from './full/moldau-cluster.ts';
import { AdminSuite } from './full/admin-suite.ts';
import { tokenTests } from './full/tokens.ts';

const suite = new AdminSuite(startMoldauWithAcls);
before(() => suite.open());
after(() => suite.close());

aclTests(suite);
tokenTests(suite);
