// Plans the users and ACLs of a project's services. One service is applied in this order:
//
//   record the old and new grants ──> save the password ──> set it ──> grant ──> revoke ──> record the rest
//
// Invariants:
// - A user or an ACL is recorded before it is created, and forgotten only after it is deleted.
// - A user or an ACL that the project has not created is never changed or deleted.
// - A password is generated only for a user that does not exist.
// - A service gets the rights of an existing user only if the file has the password of that user.
// - Local files are not part of the plan, so a fresh checkout shows no drift.

import { hasQueueExtensions } from '@moldau/client/queue-admin';
import { earlierMetadataTopic } from '@moldau/store-format/description';
import { topicPrefixOf } from '../file/captured-topics.ts';
import type { Problem, Project } from '../file/project.ts';
import type { Change, Planner, SectionPlan, Target } from '../plan/change.ts';
import {
  applicationsOf,
  declaredTopics,
  deriveAccess,
  type Grant,
  listedTopics,
  type Service,
  toAcl,
  toGrant,
} from './derive-access.ts';
import { checkOtherProjects } from './name-conflicts.ts';
import { planClientResources } from './plan-client-resources.ts';
import {
  bypassesAcls,
  findRunning,
  logIn,
  readSecurityState,
  retryLogin,
  type SecurityState,
} from './security-state.ts';
import { formatEnvFile, type Login, passwordFileName } from './service-files.ts';
import {
  changeService,
  readServiceRecords,
  RevertedChangeError,
  type ServiceRecord,
} from './service-records.ts';

const PASSWORD_BYTES = 24;
const BYPASSES_ACLS =
  'could administer the cluster without an ACL. Rename it if super.users has its name. With ' +
  'allow.everyone.if.no.acl.found, add an ACL on the cluster for your administrators and brokers';

interface ClusterState extends SecurityState {
  readonly isMoldau: boolean;
  readonly topics: readonly string[];
  /** Those of all projects. */
  readonly records: ReadonlyMap<string, ServiceRecord>;
}

export const planServices: Planner = async (project, target) => {
  if (project.name === undefined) return {};
  const hasServices = project.services.length > 0;
  const records = await readServiceRecords(target, { isOptional: !hasServices });
  if (!hasServices && records.size === 0) return {};
  const { admin, cluster } = target.kafka;
  const topics = (await admin.topics.list(target.call)).map(({ name }) => name);
  const problems = [...checkOtherProjects(project, records, topics)];
  if (problems.length > 0) return { problems };
  if (!hasServices && !records.values().some((each) => each.project === project.name)) return {};
  return await new ServicePlanner(project, target, {
    ...(await readSecurityState(target)),
    isMoldau: await hasQueueExtensions(cluster),
    topics,
    records,
  }).plan();
};

class ServicePlanner {
  readonly #project: Project;
  readonly #target: Target;
  readonly #state: ClusterState;
  readonly #changes: Change[] = [];
  readonly #notes: string[] = [];
  readonly #problems: Problem[] = [];
  /** The services that get an env file. */
  readonly #logins = new Map<string, Login | undefined>();

  constructor(project: Project, target: Target, state: ClusterState) {
    this.#project = project;
    this.#target = target;
    this.#state = state;
  }

  async plan(): Promise<SectionPlan> {
    const { name, services } = this.#project;
    const { acls, mechanism, records } = this.#state;
    if (mechanism === undefined) for (const service of services) this.#logins.set(service.name, undefined);
    if (acls === undefined)
      this.#notes.push('The cluster is not secured, so it enforces no permissions of services.');
    else {
      if (mechanism === undefined)
        this.#notes.push(
          'The listener has no SCRAM, so no users are created. A service must log in as User:NAME.',
        );
      this.#changes.push(...(await planClientResources(this.#project, this.#target, this.#state)));
    }
    if ((acls ?? mechanism) !== undefined) for (const service of services) await this.#planService(service);
    for (const [user, record] of records)
      if (record.project === name && !services.some((each) => each.name === user))
        await this.#planRemoval(user, record);
    return {
      changes: this.#changes,
      notes: this.#notes,
      problems: this.#problems,
      writeFiles: () => this.#writeEnvFiles(),
    };
  }

  async #planService(service: Service): Promise<void> {
    const { name, password, ...intents } = service;
    const { kafka, call, services } = this.#target;
    const { acls, records, topics } = this.#state;
    const before = records.get(name);
    const conflict = this.#findConflict(name);
    if (conflict !== undefined)
      return void this.#problems.push({ path: ['services', name], message: conflict });
    const recorded = before?.grants ?? [];
    const existing = this.#existingGrants(name);
    const wanted =
      acls === undefined
        ? recorded
        : [...new Set([...this.#deriveGrants(service), ...keepUntilMigrated(service, recorded, topics)])];
    const granted = acls === undefined ? [] : wanted.filter((each) => !existing.has(each));
    const revoked = recorded.filter((each) => existing.has(each) && !wanted.includes(each));
    const unowned = [...existing].filter((each) => !recorded.includes(each) && !wanted.includes(each));
    for (const line of describeGrants('may also', unowned))
      this.#notes.push(`Service ${name} ${line}. Only "moldau acls remove" revokes that.`);
    const login = await this.#planPassword(service, before?.ownsUser === true);
    const after: ServiceRecord = {
      project: this.#project.name!,
      ownsUser: before?.ownsUser === true || login !== undefined,
      grants: wanted.filter((each) => recorded.includes(each) || granted.includes(each)),
      intents,
    };
    const changesPassword = login !== undefined && this.#hasUser(name);
    const createsUser = login !== undefined && !changesPassword;
    // The principal can belong to a certificate, a token or a PLAIN password, which no request lists.
    if (createsUser && before?.ownsUser !== true) this.#checkUnusedPrincipal(name, [...wanted, ...recorded]);
    const details = [
      ...(login === undefined ? [] : [changesPassword ? 'change the password' : 'create the user']),
      ...describeGrants('grant', granted),
      ...describeGrants('revoke', revoked),
    ];
    if (details.length === 0 && JSON.stringify({ ...before, revision: undefined }) === JSON.stringify(after))
      return;
    this.#changes.push({
      action: before === undefined ? 'create' : 'update',
      kind: 'service',
      name,
      details: details.length > 0 ? details : ['record its definition'],
      breaks: revoked.length > 0 || changesPassword ? await findRunning(this.#target, name, recorded) : [],
      apply: async () => {
        const during = {
          ...after,
          grants: [...after.grants, ...revoked],
          ...(createsUser && { isUserPending: true }),
        };
        await changeService(this.#target, name, { before, during }, async () => {
          if (createsUser) await this.#rejectHiddenSuperUser(login);
          if (login !== undefined) {
            if (password === undefined) services!.files!.set(this.#passwordFile(name), login.password);
            await this.#setPassword(login);
          }
          const created = granted.map((each) => toAcl(name, each));
          (await kafka.admin.acls.create(created, call)).orThrow();
          await this.#revoke(name, revoked);
          return after;
        });
      },
    });
  }

  /** The temporary password is never stored, so an interruption leaves no usable credential. */
  async #rejectHiddenSuperUser(login: Login): Promise<void> {
    if (this.#state.superUsers !== undefined) return;
    const { kafka, call } = this.#target;
    const temporary = { ...login, password: this.#generatePassword() };
    await this.#setPassword(temporary);
    if (!(await retryLogin(this.#target, () => bypassesAcls(this.#target, this.#state, temporary)))) return;
    await kafka.admin.users.delete({ user: login.username, keepStaticPassword: true }, call);
    throw new RevertedChangeError(`The service ${login.username} ${BYPASSES_ACLS}.`);
  }

  async #setPassword({ username: user, password, mechanism }: Login): Promise<void> {
    const { kafka, call } = this.#target;
    await kafka.admin.users.set({ user, password, mechanism, keepStaticPassword: true }, call);
  }

  #hasUser(name: string): boolean {
    return this.#state.users.has(name) && this.#state.records.get(name)?.isUserPending !== true;
  }

  #findConflict(name: string): string | undefined {
    const owner = this.#state.records.get(name)?.project ?? this.#project.name;
    if (owner !== this.#project.name)
      return `the project ${owner} has a service with this name. Rename it, or remove it from that project first`;
    if (this.#isOwnUser(name)) return 'is the name of the user who applies the file. Rename it';
    return this.#state.superUsers?.has(`User:${name}`) === true
      ? 'is in super.users, so no ACL would limit it. Rename it'
      : undefined;
  }

  #checkUnusedPrincipal(name: string, expected: readonly Grant[]): void {
    const others = (this.#state.acls ?? [])
      .filter(({ principal, permission }) => principal === `User:${name}` && permission === 'allow')
      .map(toGrant)
      .filter((grant) => !expected.includes(grant));
    if (others.length > 0)
      this.#problems.push({
        path: ['services', name],
        message:
          `User:${name} already ${describeGrants('may', others).join(', and ')}. Rename the service. To give it ` +
          `those rights, run "moldau users set ${name}", and set "password"`,
      });
  }

  #deriveGrants(service: Service): readonly Grant[] {
    const { name } = service;
    const project = this.#project;
    const { topics } = this.#state;
    const { grants, deniedSubjects } = deriveAccess(service, project, this.#state);
    for (const subject of deniedSubjects)
      this.#notes.push(
        `Service ${name} cannot read the referenced subject ${subject}, unless it lists its topic.`,
      );
    const known = new Set([
      ...topics,
      ...declaredTopics(project),
      ...project.schemas.map(({ subject }) => subject),
    ]);
    const isOfConnector = (topic: string): boolean =>
      project.connectors.some((source) => topic.startsWith(topicPrefixOf(source) ?? '*'));
    for (const topic of new Set(listedTopics(service)))
      if (!known.has(topic) && !topic.endsWith('*') && !isOfConnector(topic))
        this.#notes.push(`Service ${name} may not create the missing topic ${topic}. Add it to "topics".`);
    return grants;
  }

  /** Returns the credentials if they must be set. */
  async #planPassword({ name, password: given }: Service, ownsUser: boolean): Promise<Login | undefined> {
    const { mechanism, records, superUsers } = this.#state;
    if (mechanism === undefined) return undefined;
    const { files } = this.#target.services!;
    const exists = this.#hasUser(name);
    const reject = (message: string): undefined =>
      void this.#problems.push({ path: ['services', name], message });
    if (!exists && (given ?? files) === undefined)
      return reject('needs a "password", because there is no directory for a generated one');
    if (exists && given === undefined && !records.has(name))
      return reject('the user exists. Rename the service, or set "password" to the password of that user');
    const password = given ?? (exists ? files?.get(this.#passwordFile(name)) : this.#generatePassword());
    const login = password === undefined ? undefined : { mechanism, username: name, password };
    const isSet = exists && login !== undefined && (await logIn(this.#target, login)) === 'valid';
    if (isSet && superUsers === undefined && (await bypassesAcls(this.#target, this.#state, login)))
      return reject(BYPASSES_ACLS);
    if (exists && !isSet && given === undefined) {
      if (files !== undefined)
        this.#notes.push(
          `The password of ${name} is not known here, so ${name}.env is not written. Set "password".`,
        );
      return undefined;
    }
    if (exists && !isSet && !ownsUser)
      return reject(
        `the user exists with another password. Run "moldau users set ${name}", or rename the service`,
      );
    this.#logins.set(name, login);
    return isSet ? undefined : login;
  }

  async #planRemoval(name: string, before: ServiceRecord): Promise<void> {
    const { grants, ownsUser } = before;
    const { kafka, call, services } = this.#target;
    const { acls, mechanism } = this.#state;
    // The ACLs are still stored, and apply again when the cluster is secured.
    if (acls === undefined && (grants.length > 0 || mechanism === undefined)) return;
    const existing = this.#existingGrants(name);
    const revoked = grants.filter((each) => existing.has(each));
    const deletesUser =
      ownsUser &&
      !this.#isOwnUser(name) &&
      (await kafka.admin.users.list(call)).some(({ user }) => user === name);
    this.#changes.push({
      action: 'delete',
      kind: 'service',
      name,
      details: [...describeGrants('revoke', revoked), ...(deletesUser ? ['delete the user'] : [])],
      breaks: await findRunning(this.#target, name, grants),
      apply: () =>
        changeService(this.#target, name, { before, during: before }, async () => {
          await this.#revoke(name, revoked);
          if (deletesUser) await kafka.admin.users.delete({ user: name, keepStaticPassword: true }, call);
          for (const file of [`${name}.env`, this.#passwordFile(name)]) services?.files?.delete(file);
          return undefined;
        }),
    });
  }

  async #revoke(user: string, grants: readonly Grant[]): Promise<void> {
    const filters = grants.map((each) => toAcl(user, each));
    (await this.#target.kafka.admin.acls.delete(filters, this.#target.call)).orThrow();
  }

  #writeEnvFiles(): void {
    const { services } = this.#target;
    if (services?.files === undefined) return;
    for (const [name, login] of this.#logins) {
      const text = formatEnvFile(services, login);
      if (services.files.get(`${name}.env`) !== text) services.files.set(`${name}.env`, text);
    }
  }

  #existingGrants(user: string): Set<Grant> {
    const own = this.#state.acls?.filter(
      ({ principal, host, permission }) =>
        principal === `User:${user}` && host === '*' && permission === 'allow',
    );
    return new Set(own?.map(toGrant));
  }

  #isOwnUser(name: string): boolean {
    const { sasl } = this.#target.kafka.cluster.credentials();
    return sasl !== undefined && 'username' in sasl && sasl.username === name;
  }

  #passwordFile(name: string): string {
    return passwordFileName(name, this.#target.kafka.cluster.image.clusterId);
  }

  #generatePassword(): string {
    return Buffer.from(this.#target.kafka.cluster.random.bytes(PASSWORD_BYTES)).toString('hex');
  }
}

/** An application that cannot see the topics of an earlier release would start without their state. */
function keepUntilMigrated(service: Service, recorded: readonly Grant[], topics: readonly string[]): Grant[] {
  return applicationsOf(service)
    .filter(({ id }) => topics.includes(earlierMetadataTopic(id)))
    .flatMap(({ id }) => recorded.filter((grant) => grant.endsWith(` ${id}.*`)));
}

/** Returns lines such as `grant read,write topic a, b`. */
function describeGrants(verb: string, grants: readonly Grant[]): string[] {
  const resources = Map.groupBy(grants, (grant) => grant.slice(grant.indexOf(' ') + 1));
  const lines = Map.groupBy(
    resources,
    ([resource, all]) => `${all.map((grant) => grant.split(' ')[0]).join()} ${resource.split(' ')[0]}`,
  );
  return [...lines].map(
    ([start, all]) => `${verb} ${start} ${all.map(([resource]) => resource.replace(/^\S+ /, '')).join(', ')}`,
  );
}
