// Arguments: a root CA, and ports on localhost. Prints the result of a handshake with each.
const fs = require('fs'), tls = require('tls');
const [ca, ...ports] = process.argv.slice(2);
(async () => {
  for (const port of ports) {
    console.log(await new Promise(done => {
      const options = {host: 'localhost', servername: 'localhost', port: Number(port), ca: fs.readFileSync(ca)};
      const socket = tls.connect(options, () => { socket.end(); done('ok'); });
      socket.on('error', e => done(e.code)).resume();
    }));
  }
})();
