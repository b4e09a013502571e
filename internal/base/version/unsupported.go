//go:build go1.28 && !untested_go_version

package version

// Pebble uses cockroachdb/swiss, which reads the runtime's private types and therefore refuses to
// compile with a Go that it does not know. Its errors name neither the cause nor the remedy, so the
// compiler is made to print both. The build constraint is the opposite of the one in swiss.
var _ int = "rocketmqtt needs Go 1.27. To select a supported toolchain, run: export GOTOOLCHAIN=go1.27.5"
