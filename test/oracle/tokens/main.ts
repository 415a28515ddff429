// `node tools/run.mjs test/oracle/tokens/main.ts`: runs the delegation token scenario against a real Kafka
// and records its responses in kafka-responses.txt.
import { askLockedKafka } from '../ask-locked-kafka.ts';
import { writeAnswers } from '../kept-answers.ts';
import { peopleAt } from './people.ts';
import { tell } from './story.ts';

const answers = await askLockedKafka((doors) => tell(peopleAt(doors)));
writeAnswers(new URL('kafka-answers.txt', import.meta.url), answers);
