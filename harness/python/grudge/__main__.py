"""Runs the plan in `FILE.py` or `FILE.py:NAME` as a client program of Grudge."""

import os
import sys

if __name__ == "__main__":
    # The binary starts its own copy of the package by this file's path.
    sys.path[0] = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    from grudge.serve import main

    main(sys.argv[1])
