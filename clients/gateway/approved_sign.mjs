// Signs for a user with a key whose uses people must approve. Needs Node 18 and no package.
//
//   node approved_sign.mjs http://127.0.0.1:8300 release v1.2.3 ada

import { setTimeout as sleep } from "node:timers/promises";

const [url, key, text, user] = process.argv.slice(2);
const request = { key, message: Buffer.from(text).toString("base64"), claims: { user } };

async function sign(approval) {
  const response = await fetch(`${url}/v1/sign`, { method: "POST", body: JSON.stringify({ ...request, approval }) });
  const body = await response.json();
  if (!response.ok && body.approval?.state !== "pending") throw new Error(`${body.error}: ${body.message}`);
  return body;
}

let answer = await sign({ reason: `${user} releases ${text}` });
if (answer.approval) console.log(`waiting for: quorate order approve ${answer.approval.id}`);
while (answer.approval) {
  await sleep(1000);
  answer = await sign({ id: answer.approval.id });
}
console.log(Buffer.from(answer.signature, "base64").toString("hex"));
