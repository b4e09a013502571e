package testutil

import (
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Environment variables that control the tests.
const (
	// ScaleEnv multiplies the size of every workload: clients, messages, kills, seeds.
	ScaleEnv = "TEST_ROCKETMQTT_SCALE"
	// SeedEnv sets the seed of every randomized test, to reproduce a failure. With the value
	// NewSeeds, each test draws its own.
	SeedEnv = "TEST_ROCKETMQTT_SEED"
)

// NewSeeds is the value of SeedEnv in "make search". No other suite draws seeds, so that a change
// does not fail because of an unrelated bug that only a new seed reaches.
const NewSeeds = "new"

// Size returns the size of a workload. It picks the second size under "make test-long" and the
// first one otherwise, and multiplies it by the factor in ScaleEnv.
func Size(t testing.TB, quick, long int) int {
	t.Helper()
	if Long {
		return Scale(t, long)
	}
	return Scale(t, quick)
}

// Scale returns n times the factor in ScaleEnv, rounded up.
func Scale(t testing.TB, n int) int {
	t.Helper()
	text := os.Getenv(ScaleEnv)
	if text == "" {
		return n
	}
	factor, err := strconv.ParseFloat(text, 64)
	if err != nil || !(factor > 0 && factor <= 1e6) {
		t.Fatalf("%s=%q: want a number above 0 and up to 1000000, such as 10 or 0.5", ScaleEnv, text)
	}
	return int(math.Ceil(float64(n) * factor))
}

// Seed returns the seed for a randomized test. It is 1 unless SeedEnv is set. If the test fails,
// the log shows how to reproduce it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, chosen := chosenSeed(t)
	if !chosen {
		seed = defaultSeed()
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to run this seed again, set %s=%d", SeedEnv, seed)
		}
	})
	return seed
}

// Seeds returns consecutive seeds, starting with one that is chosen as in Seed. The number of seeds
// is Size(t, quick, long). If SeedEnv is a number, Seeds returns only that seed. The caller is
// responsible for reporting which seed failed.
func Seeds(t testing.TB, quick, long int) []uint64 {
	t.Helper()
	if seed, chosen := chosenSeed(t); chosen {
		return []uint64{seed}
	}
	seeds := make([]uint64, Size(t, quick, long))
	first := defaultSeed()
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

func defaultSeed() uint64 {
	if os.Getenv(SeedEnv) == NewSeeds {
		return rand.Uint64() >> 16 // short enough to type
	}
	return 1
}

// chosenSeed returns the seed in SeedEnv, if there is one.
func chosenSeed(t testing.TB) (seed uint64, ok bool) {
	t.Helper()
	text := os.Getenv(SeedEnv)
	if text == "" || text == NewSeeds {
		return 0, false
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s=%q: want a non-negative integer or %q", SeedEnv, text, NewSeeds)
	}
	return seed, true
}
