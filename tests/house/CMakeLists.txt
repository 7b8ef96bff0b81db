# SPDX-License-Identifier: MIT
# The rules of the house.
foreach(rule include_direction docs_compare doc_links script_keys bench_table file_calls)
  klock_test(house.${rule} COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py)
  klock_test(house.${rule}_finds_faults COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py --self-test)
endforeach()
foreach(rule man_pages readme_commands)
  klock_test(house.${rule} CI COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py)
  klock_test(house.${rule}_finds_faults CI COST 5 COMMAND ${KLOCK_PYTHON} ${rule}.py --self-test)
endforeach()
klock_test(house.timeline_picture CI COMMAND ${KLOCK_PYTHON} timeline_picture.py)
klock_test(house.completions CI COST 20 COMMAND ${KLOCK_PYTHON} completions.py)
klock_test(house.new_setting DEEP ALONE COMMAND ${KLOCK_PYTHON} new_setting.py)
klock_test(house.lint CI COST 20 COMMAND ${KLOCK_PYTHON} lint.py)
klock_test(house.format CI COST 20 COMMAND ${KLOCK_PYTHON} check_format.py)
klock_test(house.script_interface CI ALONE ENVIRONMENT CXX=${CMAKE_CXX_COMPILER}
           COMMAND ${pytest} --basetemp ${CMAKE_CURRENT_BINARY_DIR}/scripts test_script_interface.py)

klock_test(house.hardening COMMAND ${KLOCK_PYTHON} hardening.py ${PROJECT_BINARY_DIR})
klock_test(house.hardening_finds_faults COMMAND ${KLOCK_PYTHON} hardening.py --self-test)
klock_test(house.hardening_of_release DEEP COMMAND ${KLOCK_PYTHON} hardening.py ${PROJECT_SOURCE_DIR}/build/release)
set_tests_properties(house.hardening_of_release PROPERTIES FIXTURES_REQUIRED release)

klock_test(house.tidy CI ALONE COMMAND ${KLOCK_PYTHON} tidy.py ${PROJECT_BINARY_DIR})
klock_test(house.tidy_finds_faults CI ALONE COMMAND ${KLOCK_PYTHON} tidy.py --self-test)

file(GLOB actionlint CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/build/tools/actionlint/root/bin/actionlint)
if(actionlint)
  klock_test(house.workflows CI COMMAND ${KLOCK_PYTHON} workflows.py ${actionlint})
endif()
