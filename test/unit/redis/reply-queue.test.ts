/** Replies are sent in the order of their commands. */
import assert from 'node:assert/strict'
import { ReplyQueue } from '../../../src/redis/connection/reply-queue.ts'
import { Output, aggregateReply } from '../../../src/redis/resp/reply.ts'

describe('the reply queue', () => {
  it('sends a reply as soon as all earlier ones are ready', () => {
    const output = new Output()
    const sent: string[] = []
    const answers = new ReplyQueue(output, () => sent.push(output.take().join('')))
    const [first, second, third] = [
      answers.reserveSlot(2),
      answers.reserveSlot(2),
      answers.reserveSlot(2),
    ]
    answers.add(4, 2)
    second(2)
    first(1)
    assert.equal(answers.pendingCount, 2, 'answers that wait')
    third(3)
    assert.deepEqual(sent, [':1\r\n:2\r\n', ':3\r\n:4\r\n'])
    assert.equal(answers.pendingCount, 0, 'answers that wait')
  })

  it('accounts for the memory of a message only while it is queued', () => {
    const answers = new ReplyQueue(new Output(), () => undefined)
    const answer = answers.reserveSlot(3)
    answers.addMessage(aggregateReply('push', ['x'.repeat(1000)]), 3)
    assert.ok(answers.messageBytes > 1000, `${answers.messageBytes} bytes are counted`)
    answer(null)
    assert.equal(answers.messageBytes, 0, 'bytes that are still counted')
  })
})
