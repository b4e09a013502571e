// Package conformance verifies, statement by statement, that the broker meets the server
// requirements of MQTT 3.1.1 and 5.0.
//
// statements.tsv lists the normative statements by ID, paraphrased, with a note for each one that
// cannot be tested. The tests are the functions in catalog, each listed with the IDs that it
// verifies. TestMQTT runs them with raw packets against standalone broker processes, as
// TestMQTT/version/MQTT-ID/function. TestRocketMQ runs them against nodes on RocketMQ.
//
// CONFORMANCE.md is generated from the statements and the tests by "go test ./tests/conformance
// -update". TestDocument fails if it is out of date.
package conformance

import (
	"flag"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// parallel is the default number of concurrent subtests. It is high because most subtests wait for
// packets, and a few wait for a protocol timer.
const parallel = "32"

func TestMain(m *testing.M) {
	flag.Parse()
	set := false
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == "test.parallel" })
	if !set {
		// cannot fail: the flag exists and the value is a number
		_ = flag.Set("test.parallel", parallel)
	}
	os.Exit(rocketmqtest.Main(m))
}

// test is a test function with the space-separated IDs of the statements that it verifies in each
// version.
type test struct {
	v311, v5 string
	run      func(r *run)
}

// catalog returns all tests of this package.
func catalog() []test {
	var all []test
	for _, part := range [][]test{
		encodingTests(), connectTests(), connackTests(), sessionTests(), publishTests(), propertyTests(), qosTests(),
		orderTests(), flowTests(), subscribeTests(), topicTests(), sharedTests(), retainedTests(), willTests(), disconnectTests(),
		authTests(), transportTests(),
	} {
		all = append(all, part...)
	}
	return all
}

// Credentials of the broker that requires authentication.
const (
	username  = "rocket"
	secretKey = "conformance" // also the password of scramUser
	scramUser = "user"
)

func TestMQTT(t *testing.T) {
	runAll(t, catalog(), &brokers{
		open:   broker.Start(t, broker.Options{}),
		login:  broker.Start(t, broker.Options{Set: loginSet(t)}),
		noMeta: broker.Start(t, broker.Options{Set: []string{"enableMetaModule=false"}, AllowErrors: true}),
		full:   broker.Start(t, broker.Options{Set: []string{"diskReserve=1048576GB"}, AllowErrors: true}),
	})
}

func loginSet(t *testing.T) []string {
	t.Helper()
	hash, err := auth.HashScram(secretKey, 4096)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "passwords")
	if err := os.WriteFile(file, []byte(scramUser+":"+hash+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"username=" + username, "secretKey=" + secretKey, "passwordFile=" + file, "bindAddress=127.0.0.1"}
}

// runAll runs one subtest for each combination of version, statement and test.
func runAll(t *testing.T, tests []test, b *brokers) {
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		t.Run(v.String(), func(t *testing.T) {
			for _, s := range coverageOf(tests, v) {
				t.Run("MQTT-"+s.id+"/"+s.name, func(t *testing.T) {
					t.Parallel()
					s.outcome.of(t, func() { s.run(newRun(t, v, b)) })
				})
			}
		})
	}
}

// outcome is the shared result of a test that verifies several statements. The test runs only once,
// and its result applies to all of them.
type outcome struct {
	once   sync.Once
	by     string
	failed bool
}

func (o *outcome) of(t *testing.T, run func()) {
	o.once.Do(func() {
		o.by = t.Name()
		defer func() { o.failed = t.Failed() }() // deferred, so that it also runs after t.Fatal
		run()
	})
	if o.failed && o.by != t.Name() {
		t.Errorf("see %s", o.by)
	}
}

// skippedOnRocketMQ returns the names of the tests that are not run on RocketMQ, with the reasons.
func skippedOnRocketMQ() map[string]string {
	return map[string]string{
		"identifierAfterFullStore": "It needs a full store, which only the embedded log can simulate.",
		"transientError": "It needs a full store, which only the embedded log can simulate. " +
			"The tests in internal/store/rocketmq cover sends that RocketMQ refuses.",
	}
}
