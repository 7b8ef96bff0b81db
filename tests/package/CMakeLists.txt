# SPDX-License-Identifier: MIT
# The ways to build klock.
klock_test(package.plain_build DEEP ALONE COMMAND ${KLOCK_PYTHON} plain_build.py)
klock_test(package.scripts DEEP ALONE COMMAND ${pytest} --basetemp ${CMAKE_CURRENT_BINARY_DIR}/scripts test_scripts.py)
klock_test(package.services DEEP ALONE COMMAND ${pytest} test_services.py)
