# SPDX-License-Identifier: MIT
# The ways to build klock.
klock_test(package.plain_build DEEP COST 300 COMMAND ${KLOCK_PYTHON} plain_build.py)
klock_test(package.scripts DEEP COST 30 COMMAND ${pytest} --basetemp ${CMAKE_CURRENT_BINARY_DIR}/scripts test_scripts.py)
