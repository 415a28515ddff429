// The environments in this file are modeled on the compose files in common use for each of Kafka's images.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { parse, read, type Strings } from '../../test-support/container-environment.ts';

const APACHE = {
  KAFKA_NODE_ID: '1',
  KAFKA_PROCESS_ROLES: 'broker,controller',
  KAFKA_LISTENERS: 'CONTROLLER://:29093,OUTSIDE://:9092,PLAINTEXT://:19092',
  KAFKA_ADVERTISED_LISTENERS: 'OUTSIDE://localhost:9092,PLAINTEXT://broker:19092',
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT',
  KAFKA_CONTROLLER_LISTENER_NAMES: 'CONTROLLER',
  KAFKA_CONTROLLER_QUORUM_VOTERS: '1@broker:29093',
  KAFKA_INTER_BROKER_LISTENER_NAME: 'PLAINTEXT',
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: '1',
  KAFKA_LOG_DIRS: '/tmp/kraft-combined-logs',
  CLUSTER_ID: 'q1Sh-9_ISia_zwGINzRvyQ',
};

const BITNAMI = {
  KAFKA_ENABLE_KRAFT: 'yes',
  ALLOW_PLAINTEXT_LISTENER: 'yes',
  KAFKA_CFG_NODE_ID: '0',
  KAFKA_CFG_PROCESS_ROLES: 'controller,broker',
  KAFKA_CFG_LISTENERS: 'PLAINTEXT://:9092,CONTROLLER://:9093',
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: '0@kafka:9093',
  KAFKA_KRAFT_CLUSTER_ID: 'abcdefghijklmnopqrstuv',
};

const CONFLUENT_ZOOKEEPER = {
  KAFKA_BROKER_ID: '1',
  KAFKA_ZOOKEEPER_CONNECT: 'zookeeper:2181',
  KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://kafka:29092, PLAINTEXT_HOST://localhost:9092',
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT',
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: '1',
  KAFKA_JMX_PORT: '9101',
};

describe('compose files', () => {
  test('apache/kafka without variables advertises localhost', () => {
    const { listeners, config } = parse({});
    assert.deepEqual(listeners, ['PLAINTEXT :9092 localhost:9092']);
    assert.equal(config.logDir, '/var/lib/kafka/data');
  });

  test('apache/kafka in KRaft mode loses only its controller listener', () => {
    const { listeners, config, warnings } = parse(APACHE);
    assert.deepEqual(listeners, ['OUTSIDE :9092 localhost:9092', 'PLAINTEXT :19092 broker:19092']);
    assert.deepEqual(
      [config.nodeId, config.clusterId, config.logDir],
      [1, APACHE.CLUSTER_ID, APACHE.KAFKA_LOG_DIRS],
    );
    assert.deepEqual(warnings, []);
  });

  test('Bitnami advertises the host name if the file advertises nothing', () => {
    const { listeners, config, warnings } = parse(BITNAMI);
    assert.deepEqual(listeners, ['PLAINTEXT :9092 box:9092']);
    assert.equal(config.clusterId, BITNAMI.KAFKA_KRAFT_CLUSTER_ID);
    assert.deepEqual(warnings, []);
  });

  test("stores the data in Bitnami's volume if one is mounted", () => {
    const logDir = (mountPoint: string) =>
      parse(BITNAMI, {}, { '/proc/self/mountinfo': `1 0 0:1 / / rw\n2 1 8:1 /bitnami ${mountPoint} rw\n` })
        .config.logDir;
    for (const mountPoint of ['/bitnami', '/bitnami/kafka', '/bitnami/kafka/data'])
      assert.equal(logDir(mountPoint), '/bitnami/kafka/data');
    assert.equal(logDir('/bitnami/kafka/config'), '/var/lib/kafka/data');
  });

  test('Confluent with ZooKeeper derives the listeners from the advertised ones', () => {
    assert.deepEqual(parse(CONFLUENT_ZOOKEEPER).listeners, [
      'PLAINTEXT :29092 kafka:29092',
      'PLAINTEXT_HOST :9092 localhost:9092',
    ]);
    assert.equal(parse({ ...CONFLUENT_ZOOKEEPER, KAFKA_BROKER_ID: '-1' }).config.nodeIdIsSet, false);
  });

  test('an advertised listener without a host gets the host name', () => {
    const environment = {
      KAFKA_LISTENERS: 'PLAINTEXT://[::]:1',
      KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://:2',
    };
    assert.deepEqual(parse(environment).listeners, ['PLAINTEXT :::1 box:2']);
  });

  test('a cluster member advertises its host name by default', () => {
    assert.deepEqual(parse({}, { isCluster: true }).listeners, ['PLAINTEXT :9092 box:9092']);
  });

  test('sets no listener if the command line defines one', () => {
    assert.deepEqual([...read({}, { definesListener: true }).configs.keys()], ['log.dirs']);
  });
});

describe('variable names', () => {
  test('one, two and three underscores are a dot, an underscore and a dash', () => {
    const { configs } = read({ KAFKA_LISTENER_NAME_A__B_SCRAM___SHA___256_SASL_JAAS_CONFIG: 'x' });
    assert.equal(configs.get('listener.name.a_b.scram-sha-256.sasl.jaas.config'), 'x');
  });

  test('the precedence is file, variable, --set', () => {
    const files = { '/mnt/shared/config/server.properties': 'num.partitions=2' };
    const results = [
      read({ KAFKA_NUM_PARTITIONS: '' }, {}, files),
      read({ KAFKA_NUM_PARTITIONS: '3' }, {}, files),
      read({ KAFKA_CFG_NUM_PARTITIONS: '4' }, {}, files),
      read({ KAFKA_NUM_PARTITIONS: '3' }, { overrides: ['num.partitions=5'] }, files),
      read({}, { file: 'num.partitions=6' }, files),
    ];
    assert.deepEqual(
      results.map(({ configs }) => configs.get('num.partitions')),
      ['2', '3', '4', '5', '6'],
    );
  });

  test('ignores JVM variables and Kubernetes service links without a warning', () => {
    const { configs, warnings } = read({
      KAFKA_HEAP_OPTS: '-Xmx1G',
      KAFKA_OPTS: '-javaagent:/jmx.jar',
      KAFKA_JVM_PERFORMANCE_OPTS: '-server',
      KAFKA_LOG4J_ROOT_LOGLEVEL: 'WARN',
      KAFKA_PORT: 'tcp://10.0.0.1:9092',
      KAFKA_PORT_9092_TCP_ADDR: '10.0.0.1',
      KAFKA_SERVICE_HOST: '10.0.0.1',
      KAFKA_UI_SERVICE_PORT_HTTP: '80',
    });
    assert.deepEqual({ configs, warnings }, { configs: read({}).configs, warnings: [] });
  });

  test("reports a client's variable by name, and does not keep its value", () => {
    const { configs, warnings } = read({ KAFKA_SASL_PASSWORD: 'secret' });
    assert.deepEqual(warnings, [
      'The variable KAFKA_SASL_PASSWORD has no effect, because sasl.password is not a broker config.',
    ]);
    assert.deepEqual(configs, read({}).configs);
  });

  test('applies or rejects a variable that requires client certificates', () => {
    const { configs } = read({ KAFKA_TLS_SASL_SSL_CLIENT_AUTH: 'required' });
    assert.equal(configs.get('listener.name.sasl_ssl.ssl.client.auth'), 'required');
    const { errors } = read({ KAFKA_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH: 'required' });
    assert.match(errors.join(), /requires client certificates/);
  });

  test('lowers min.insync.replicas to the number of brokers, except in cluster mode', () => {
    const environment = { KAFKA_MIN_INSYNC_REPLICAS: '2' };
    assert.equal(read(environment).configs.get('min.insync.replicas'), '1');
    assert.match(read(environment).warnings.join(), /lowered from 2 to 1/);
    for (const commandLine of [{ isCluster: true }, { brokers: 3 }])
      assert.equal(read(environment, commandLine).configs.get('min.insync.replicas'), '2');
  });
});

describe('multi-node files', () => {
  const NODES: Readonly<Record<string, Strings>> = {
    'controller.quorum.voters lists 3': { ...APACHE, KAFKA_CONTROLLER_QUORUM_VOTERS: '1@a:1,2@b:1,3@c:1' },
    'bootstrap.servers lists 2': { KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: 'a:1,b:1' },
    'KAFKA_INITIAL_CONTROLLERS lists 2': { KAFKA_INITIAL_CONTROLLERS: '0@a:1:x,1@b:1:y' },
    'the controller is another node': { ...APACHE, KAFKA_PROCESS_ROLES: 'broker' },
    'the controller is node 1, and this is node 2': { ...APACHE, KAFKA_NODE_ID: '2' },
    'broker.id is 2': { ...CONFLUENT_ZOOKEEPER, KAFKA_BROKER_ID: '2' },
    'replication.factor is 3': { ...CONFLUENT_ZOOKEEPER, KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: '3' },
  };
  for (const [reason, environment] of Object.entries(NODES)) {
    test(`rejects a node outside cluster mode: ${reason}`, () => {
      assert.match(read(environment).errors.join(), new RegExp(`${reason}.*MOLDAU_CLUSTER`));
      assert.deepEqual(read(environment, { isCluster: true }).errors, []);
    });
  }

  test('rejects a controller node, also in cluster mode', () => {
    const { errors } = read({ KAFKA_PROCESS_ROLES: 'controller' }, { isCluster: true });
    assert.match(errors.join(), /Remove this container/);
  });
});

describe('credentials', () => {
  const SASL = {
    KAFKA_LISTENERS: 'SASL_PLAINTEXT://:1,OTHER://:2',
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'OTHER:SASL_PLAINTEXT',
  };

  test('finds keystores and their passwords in /etc/kafka/secrets', () => {
    const environment = {
      KAFKA_SSL_KEYSTORE_FILENAME: 'broker.jks',
      KAFKA_SSL_KEYSTORE_CREDENTIALS: 'creds',
    };
    const { configs, warnings } = read(environment, {}, { '/etc/kafka/secrets/creds': 'secret\n' });
    assert.equal(configs.get('ssl.keystore.location'), '/etc/kafka/secrets/broker.jks');
    assert.equal(configs.get('ssl.keystore.password'), 'secret');
    assert.deepEqual(warnings, []);
    assert.match(read(environment).errors.join(), /KAFKA_SSL_KEYSTORE_CREDENTIALS names .* does not exist/);
  });

  test("reads PLAIN users from the KafkaServer sections of KAFKA_OPTS's JAAS file", () => {
    const plain = 'org.apache.kafka.common.security.plain.PlainLoginModule required';
    const jaas = `
      KafkaClient { ${plain} user_client="no"; };
      // KafkaServer { ${plain} user_removed="no"; };
      OldKafkaServer { ${plain} user_renamed="no"; };
      KafkaServer {
        org.apache.kafka.common.security.scram.ScramLoginModule required;
        ${plain} /* Alice's password: */
          user_alice="a;}//b";
      };
      other.KafkaServer { ${plain} user_bob="c"; };`;
    const { config } = parse(
      {
        ...SASL,
        KAFKA_SASL_ENABLED_MECHANISMS: 'PLAIN',
        KAFKA_OPTS: '-Xmx1G -Djava.security.auth.login.config=/jaas.conf',
      },
      {},
      { '/jaas.conf': jaas },
    );
    assert.deepEqual(
      config.listeners.map(({ sasl }) => [...sasl!.plainUsers!]),
      [[['alice', 'a;}//b']], [['bob', 'c']]],
    );
  });

  test("pairs Bitnami's users with their passwords", () => {
    const { users } = parse({ ...SASL, KAFKA_CLIENT_USERS: 'a,b', KAFKA_CLIENT_PASSWORDS: 'x;y' });
    assert.deepEqual(Object.fromEntries(users), { a: 'x', b: 'y' });
    assert.match(read({ KAFKA_CLIENT_USERS: 'a' }).errors.join(), /one password for each user/);
  });
});

test('creates the SCRAM users of the environment for the listener of --secure', () => {
  const environment = { KAFKA_CLIENT_USERS: 'app', KAFKA_CLIENT_PASSWORDS: 'secret' };
  assert.deepEqual([...read(environment, { definesListener: true }).users], [['app', 'secret']]);
});
