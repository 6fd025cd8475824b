---
- name: Make the machines a cluster of Tenure
  hosts: tenure
  become: true
  gather_facts: false
  roles:
    - tenure
