//! This package is only a list of features; its manifest says why.
