package rocketmqtest

// The RocketMQ versions that the tests run. Default is used when a test does not specify one.
const (
	V497 = "4.9.7"
	V514 = "5.1.4"
	V540 = "5.4.0"
	V550 = "5.5.0"

	Default = V540
)

// Versions returns all versions that the tests run, oldest first.
func Versions() []string { return []string{V497, V514, V540, V550} }
