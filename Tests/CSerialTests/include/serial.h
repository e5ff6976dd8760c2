// SwiftPM needs a header. Nothing imports this module.
