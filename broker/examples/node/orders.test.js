// Run these tests with `npm ci && node --test`, and with `tinykraft` on the PATH.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Consumer, ProduceAcks, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import { startCluster } from './cluster.js'

// The client is made for Node.js 22 and newer. With this polyfill, these tests also run on Node.js 20.
Promise.withResolvers ??= () => {
  const result = {}
  result.promise = new Promise((resolve, reject) => Object.assign(result, { resolve, reject }))
  return result
}

const timeout = 120_000

// A producer sends a record again when its acknowledgement is lost. Only an idempotent one avoids the duplicate.
for (const [idempotent, stored] of [[true, ['tea', 'cake']], [false, ['tea', 'tea', 'cake']]]) {
  test(`a lost acknowledgement, idempotent: ${idempotent}`, { timeout }, async t => {
    const cluster = await startCluster(t, '--topic', 'orders')
    const fault = await cluster.call('POST', '/faults/disconnect', { api: 'Produce', when: 'after' })

    await send(createProducer(t, cluster, { idempotent }), 'tea', 'cake')

    assert.equal((await cluster.call('GET', `/faults/${fault.id}`)).hits, 1)
    assert.deepEqual(await readUntil(cluster, 'cake'), stored)
  })
}

test('a killed leader', { timeout }, async t => {
  const cluster = await startCluster(t, '--brokers', '3', '--topic', 'orders')
  const producer = createProducer(t, cluster, { idempotent: true })
  await send(producer, 'tea', 'cake')

  const { leader } = await cluster.call('GET', '/topics/orders/partitions/0')
  await cluster.call('POST', `/nodes/${leader}/kill`)
  await send(producer, 'milk', 'bread')

  assert.notEqual((await cluster.call('GET', '/topics/orders/partitions/0')).leader, leader)
  assert.deepEqual(await readUntil(cluster, 'bread'), ['tea', 'cake', 'milk', 'bread'])
})

function settings (cluster) {
  // The default of three retries can run out before a new leader is elected.
  return { clientId: 'shop', bootstrapBrokers: cluster.brokers, retries: 300, retryDelay: 200 }
}

function createProducer (t, cluster, options) {
  const producer = new Producer({ ...settings(cluster), acks: ProduceAcks.ALL, serializers: stringSerializers, ...options })
  t.after(() => producer.close())
  return producer
}

async function send (producer, ...values) {
  for (const value of values) await producer.send({ messages: [{ topic: 'orders', value }] })
}

/** Reads the topic from its beginning until the value `last` has arrived. */
async function readUntil (cluster, last) {
  const consumer = new Consumer({ ...settings(cluster), groupId: 'test', maxWaitTime: 100, deserializers: stringDeserializers })
  const values = []
  try {
    for await (const { value } of await consumer.consume({ topics: ['orders'], mode: 'earliest', autocommit: false })) {
      values.push(value)
      if (value === last) break
    }
  } finally {
    await consumer.close(true)
  }
  return values
}
