// Runs the ACL and delegation token tests of whole-admin.alone.ts against Moldau.
import { after, before } from 'node:test';
import { aclTests } from './whole/acls.ts';
import { startMoldauWithAcls } from './whole/locked-moldau.ts';
import { AdminSuite } from './whole/scene.ts';
import { tokenTests } from './whole/tokens.ts';

const suite = new AdminSuite(startMoldauWithAcls);
before(() => suite.open());
after(() => suite.close());

aclTests(suite);
tokenTests(suite);
