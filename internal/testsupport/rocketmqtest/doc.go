// Package rocketmqtest runs real RocketMQ servers for tests. The name server and each broker run in
// separate JVMs, listen on 127.0.0.1, and keep their store in a temporary directory. They can be
// stopped, killed, paused, and restarted with the same store and ports.
//
// Tests share one cluster, because starting one takes several seconds and most of a core:
//
//	func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }
//
//	func TestSend(t *testing.T) {
//		c := rocketmqtest.Shared(t)
//		send(t, c.Namesrv(), c.SystemTopicPrefix())
//	}
//
// A test that needs a different version or different settings, or that stops servers, gets its own
// cluster from Start and normally belongs in "make test-long". Launch and Close are for programs
// other than tests.
//
// The servers differ from a default installation in these ways:
//   - TLS is off unless requested, because generating a certificate takes each server 1.5 s at
//     every startup.
//   - The JVM uses only the first JIT tier, skips bytecode verification, and uses the serial
//     garbage collector.
//   - Commit log files are 64 MB.
//   - Timer messages are off, and an idle 5.x broker uses less CPU time (Broker.reduceIdleCPU).
//   - A broker is asked to register at startup (Broker.register), and registers every 10 s.
//
// As a result, the servers are not representative of RocketMQ's performance unless
// Options.Benchmark is set.
//
// Fetch downloads the jars from Maven Central with mvn into the user's cache directory, which all
// test processes share. "make tools" also creates class archives there, which make startup cheaper;
// see Archive.
//
// On Linux the servers exit with the test process, even if it is killed. On other systems only
// Close stops them.
package rocketmqtest
