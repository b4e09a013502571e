// Package conf holds the sample configuration files, which describe every key.
package conf

import _ "embed" // for the directive below

// Service is the sample service.conf, which rocketmqtt init may replace while it is unchanged.
//
//go:embed service.conf
var Service string
