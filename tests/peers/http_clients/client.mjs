// Sends requests with Node's fetch, as __init__.py describes. A request that fails ends the program.
import { readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [method, url, bodyFile, outputFile, ...headerFields] = line.split("\t");
  const headers = headerFields.map((field) => field.match(/([^:]+):(.*)/).slice(1));
  const response = await fetch(url, { method, headers, body: bodyFile ? readFileSync(bodyFile) : undefined });
  writeFileSync(outputFile, Buffer.from(await response.arrayBuffer()));
  console.log([outputFile, response.status, response.headers.get("ETag"), response.headers.get("Content-Length")].join("\t"));
});
