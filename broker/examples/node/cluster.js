import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'

/** Runs `tinykraft test-cluster` until the test `t` ends. Resolves when the brokers serve. */
export async function startCluster (t, ...options) {
  // The cluster ends when its standard input closes, so even a test that crashes leaves nothing behind.
  const child = spawn('tinykraft', ['test-cluster', ...options], { stdio: ['pipe', 'pipe', 'inherit'] })
  await once(child, 'spawn')
  const exited = once(child, 'exit')
  t.after(async () => {
    child.stdin.end()
    await exited
  })

  for await (const line of createInterface({ input: child.stdout })) {
    const { bootstrap_servers: servers, control_url: url, token } = JSON.parse(line)
    return {
      brokers: servers.split(','),

      /** Sends a request to the control API, and resolves to the JSON of its response. */
      async call (method, path, fields) {
        const headers = { authorization: `Bearer ${token}` }
        const response = await fetch(url + path, { method, headers, body: JSON.stringify(fields) })
        if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
        return response.json()
      }
    }
  }
  throw new Error('tinykraft test-cluster did not start; see its standard error')
}
