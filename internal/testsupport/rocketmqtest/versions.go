package rocketmqtest

// The RocketMQ versions that the tests run. Default is used when a test does not specify one.
const (
	V497 = "4.9.7"
	V514 = "5.1.4"
	V540 = "5.4.0"
	V551 = "5.5.1"

	Default = V551
)

// Versions returns all versions that the tests run, oldest first.
func Versions() []string { return []string{V497, V514, V540, V551} }
